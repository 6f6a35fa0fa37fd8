//go:build slow || long

package config

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestLoadRejectsInvalidServeKeys(t *testing.T) {
	for name, change := range map[string]func(c *Config){
		"a user, and nothing listens": func(c *Config) { c.Serve.EventsUser = "r" },
		"strangers":                   func(c *Config) { c.Serve.EventsListen = "0.0.0.0:2113" },
		"a password that can be overheard": func(c *Config) {
			c.Serve = Serve{EventsListen: "0.0.0.0:2113", EventsUser: "r", EventsPasswordFile: "p"}
		},
		"a user without a password": func(c *Config) { c.Serve = Serve{EventsListen: "127.0.0.1:2113", EventsUser: "r"} },
		"a certificate without its key": func(c *Config) {
			c.Serve.EventsListen = "127.0.0.1:2113"
			c.Serve.EventsTLS.CertFile = "c"
		},
		"a gateway in the clear":  func(c *Config) { c.Serve.ProxmoxListen = "0.0.0.0:8006" },
		"a gateway at no address": func(c *Config) { c.Serve.ProxmoxListen = "8006" },
		"the gateway's certificate without its key": func(c *Config) {
			c.Serve.ProxmoxListen, c.Serve.ProxmoxTLS.CertFile = "127.0.0.1:8006", "c"
		},
		"the gateway's certificate, and no gateway": func(c *Config) { c.Serve.ProxmoxTLS = TLS{"c", "k"} },
		"a ledger that is elsewhere": func(c *Config) {
			c.Serve.EventsListen, c.Store.Embedded.Path, c.Store.EventStoreDB.Connection = "127.0.0.1:2113", "", "esdb://n:2113"
		},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := Load(writtest.File(t, "writ.yaml", writtest.Config), nil)
			must(t, err)
			if b := c.check(); b != nil {
				t.Fatalf("before: %+v", b)
			}
			change(c)
			if b := c.check(); b == nil {
				t.Error("it is taken")
			}
		})
	}
}

// The same check serves a command with flags.
func TestEventsErrorsNameKeys(t *testing.T) {
	for _, x := range []struct {
		s    Serve
		says string
	}{
		{Serve{EventsListen: "0.0.0.0:2113"}, "0.0.0.0:2113 is not a loopback address, and without serve.events_user anyone can connect"},
		{
			Serve{EventsListen: "0.0.0.0:2113", EventsUser: "r", EventsPasswordFile: "p"},
			"give serve.events_tls.cert_file and serve.events_tls.key_file",
		},
		{Serve{EventsListen: "2113"}, `"2113" is not an address and port`},
		{Serve{EventsListen: "127.0.0.1:2113", EventsUser: "a:b", EventsPasswordFile: "p"}, `serve.events_user: "a:b"`},
	} {
		c := Config{Serve: x.s}
		if b := c.checkEvents(); b == nil || !strings.Contains(b.why, x.says) || strings.Contains(b.why, "--") {
			t.Errorf("%+v: got %+v, want %q and no flags", x.s, b, x.says)
		}
	}
}

func TestGatewayCertificateFallback(t *testing.T) {
	for name, change := range map[string]func(c *Config){
		"loopback":                   func(*Config) {},
		"its own":                    func(c *Config) { c.Serve.ProxmoxListen, c.Serve.ProxmoxTLS = "0.0.0.0:8006", TLS{"c", "k"} },
		"that of the HTTP interface": func(c *Config) { c.Serve.ProxmoxListen, c.TLS = "0.0.0.0:8006", TLS{"c", "k"} },
	} {
		c, err := Load(writtest.File(t, "writ.yaml", writtest.Config), []string{"WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:8006"})
		must(t, err)
		if change(c); c.check() != nil {
			t.Errorf("%s: %+v", name, c.check())
		}
	}
}
