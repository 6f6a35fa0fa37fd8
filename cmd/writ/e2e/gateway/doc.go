// Package gateway tests the gateway as tools and Proxmox VE's page use it: through a running service, in front of a simulated
// cluster. It has only tests. Their harness is in package servicetest.
package gateway
