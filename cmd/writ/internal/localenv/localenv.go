// Package localenv names what the program uses on its machine without being told to. Only tests change these values, so
// that they never reach a real node or service: see cmd/writ/e2e/machinetest.
package localenv

import (
	"context"
	"net"
	"os"
)

// PackagedConfig is where packages install the configuration.
const PackagedConfig = "/etc/writ/writ.yaml"

var (
	// NodeFolder holds the certificates of a node of Proxmox VE. It is a link to nodes/NAME, which every user can read.
	NodeFolder = "/etc/pve/local"
	// NodeKeyFile is the key that Proxmox VE makes for root on every node.
	NodeKeyFile = "/root/.ssh/id_rsa.pub"
	// NodeAPI is where a node has its API.
	NodeAPI = "https://127.0.0.1:8006"
	// Config is the configuration that commands use if the working folder has none.
	Config = PackagedConfig
	// Tailscale is the command of Tailscale.
	Tailscale = "tailscale"
	// Home returns the user's home folder.
	Home = os.UserHomeDir
	// Dial connects to a service or a host, whose address may be a default one. Nil: over the network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// DialSocket connects to the socket of a service on this machine.
	DialSocket = new(net.Dialer).DialContext
	// Listen opens a port or a socket of the service.
	Listen = new(net.ListenConfig).Listen
)
