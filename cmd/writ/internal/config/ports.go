package config

import (
	"net"
	"slices"
	"strconv"
)

// PublicPorts returns the ports of the page and the gateway, unless they only listen on this machine.
func (c *Config) PublicPorts() []int {
	var ports []int
	for _, address := range []string{c.Listen, c.Serve.ProxmoxListen} {
		host, text, _ := net.SplitHostPort(address) // an empty address has no port
		port, _ := strconv.Atoi(text)
		if port > 0 && host != "localhost" && !net.ParseIP(host).IsLoopback() {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
