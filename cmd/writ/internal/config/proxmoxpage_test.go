//go:build slow || long

package config

import "testing"

func TestProxmoxPageURL(t *testing.T) {
	for _, tt := range []struct{ url, web, want string }{
		{"https://10.0.0.5:8006/api2/json", "", "https://10.0.0.5:8006"},
		{"https://10.0.0.5:8006", "https://pve.example.org", "https://pve.example.org"},
	} {
		if got := (Proxmox{URL: tt.url, WebURL: tt.web}).PageURL(); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
	p := Proxmox{URL: "https://pve1:8006", TokenID: "a@pve!b", Secret: "s", WebURL: "javascript:alert(1)"}
	if err := p.check(); err == nil || err.key != "host.proxmox.web_url" {
		t.Errorf("got %v, want an error of host.proxmox.web_url", err)
	}
}
