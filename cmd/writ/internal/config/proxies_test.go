//go:build slow || long

package config

import (
	"fmt"
	"testing"
)

func TestProxiesAreAddressesOrNetworks(t *testing.T) {
	var c Config
	c.Serve.ProxmoxProxies = []string{"192.0.2.10", "2001:db8::/32"}
	if got := fmt.Sprint(c.TrustedProxies()); c.checkGateway() != nil || got != "[192.0.2.10/32 2001:db8::/32]" {
		t.Errorf("got %s, %v", got, c.checkGateway())
	}
	c.Serve.ProxmoxProxies = []string{"proxy.example.org"}
	if c.checkGateway() == nil {
		t.Error("a host name is accepted, and would trust nothing")
	}
}
