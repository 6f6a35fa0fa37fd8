package config

import (
	"net"
	"slices"
	"strconv"
)

// PublicPorts returns the ports of the page and the gateway, unless they only listen on this machine.
func (c *Config) PublicPorts() []int {
	ports := []int{publicPort(c.Listen), c.PublicGatewayPort()}
	slices.Sort(ports)
	return slices.DeleteFunc(slices.Compact(ports), func(port int) bool { return port == 0 })
}

// PublicGatewayPort returns the gateway's port, or 0 if other machines can't reach it.
func (c *Config) PublicGatewayPort() int { return publicPort(c.Serve.ProxmoxListen) }

func publicPort(address string) int {
	host, text, _ := net.SplitHostPort(address) // an empty address has no port
	if onThisMachine(host) {
		return 0
	}
	port, _ := strconv.Atoi(text)
	return port
}
