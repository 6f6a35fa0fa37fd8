//go:build slow || long

package config

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A file over the size limit would keep the service from starting.
func TestServiceFilesStayReadable(t *testing.T) {
	c, err := Load(writtest.File(t, "writ.yaml", writtest.Config+"tokens_file: tokens.yaml\n"), nil)
	must(t, err)
	saved := false
	save := func() error { saved = true; return nil }
	for path, add := range map[string]func(name string) error{
		c.TokensFile: func(name string) error { return c.AddToken(TokenEntry{Name: name}, save) },
		c.Serve.ProxmoxClientsFile: func(name string) error {
			return c.ChangeGatewayClients(func(f *GatewayClients) error {
				f.Clients = append(f.Clients, GatewayClient{Name: name})
				return nil
			}, save)
		},
	} {
		if err := add("alice"); err != nil || !saved {
			t.Fatal(err, saved)
		}
		before, _ := os.ReadFile(path)
		saved = false
		err := add(strings.Repeat("x", files.MaxYAMLBytes))
		if err == nil || !strings.Contains(err.Error(), "no more than 1048576") || saved {
			t.Errorf("%s: %v; saved %t", path, err, saved)
		}
		if after, _ := os.ReadFile(path); !bytes.Equal(after, before) {
			t.Errorf("%s has changed", path)
		}
	}
}
