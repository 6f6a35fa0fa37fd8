//go:build slow || long

package config

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

// Tools send the host's credentials.
func TestGatewayNeedsCertificate(t *testing.T) {
	for name, c := range map[string]struct{ serve, wrong string }{
		"this machine":              {"proxmox_listen: 127.0.0.1:8006", ""},
		"everywhere":                {"proxmox_listen: 0.0.0.0:8006", "could be overheard"},
		"everywhere, certified":     {"proxmox_listen: 0.0.0.0:8006, proxmox_tls: {cert_file: c, key_file: k}", ""},
		"a certificate without key": {"proxmox_listen: 127.0.0.1:8006, proxmox_tls: {cert_file: c}", "go together"},
		"a certificate for nothing": {"proxmox_tls: {cert_file: c, key_file: k}", "does nothing without it"},
	} {
		_, err := Load(writtest.File(t, "writ.yaml", writtest.Config+"serve: {"+c.serve+"}\n"), nil)
		if (err == nil) != (c.wrong == "") || (err != nil && !strings.Contains(err.Error(), c.wrong)) {
			t.Errorf("%s: got %v, want %q", name, err, c.wrong)
		}
	}
}
