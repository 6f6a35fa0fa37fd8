// Package launch knows the classes of ops for an audit: which request each one sends, which task that starts, and how its
// target must be right before.
//
// It is based on the behaviour of Proxmox VE. It shares no code with domain/class, domain/host or
// adapters/proxmox, and so reveals their mistakes.
package launch
