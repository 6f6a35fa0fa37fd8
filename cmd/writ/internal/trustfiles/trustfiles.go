// Package trustfiles connects hosttrust to the configuration, and reads and writes its files.
package trustfiles

import (
	"log/slog"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// New returns the trust of a command that sends the service's credentials.
func New(c *config.Config) *hosttrust.Trust { return newTrust(c, memoryPath(c), nil) }

// ForService returns a trust that also remembers across restarts what nodes have vouched for.
func ForService(c *config.Config, log *slog.Logger) *hosttrust.Trust {
	return newTrust(c, memoryPath(c), log)
}

// ForAdministrator returns the trust of a command that sends an administrator's password, or writes the record. It ignores
// the service's memory. Otherwise the service's user could choose the server that gets root's password.
func ForAdministrator(c *config.Config) *hosttrust.Trust { return newTrust(c, "", nil) }

// Command returns the command that makes writ trust the nodes of a configuration.
func Command(c *config.Config) string {
	if c.Source == "" || c.Source == config.PackagedPath {
		return "sudo writ trust"
	}
	return "writ trust --config " + files.ShellQuote(c.Source)
}

// newTrust ignores what nodes have vouched for earlier if memoryFile is empty.
func newTrust(c *config.Config, memoryFile string, log *slog.Logger) *hosttrust.Trust {
	var last *rules
	return hosttrust.New(hosttrust.Config{
		Command: Command(c),
		Log:     log,
		Rules: func() *hosttrust.Rules {
			if last == nil {
				last = readRules(c.Host.Proxmox, c.SourceVersion)
			}
			last = last.current(c.Source)
			return &last.Rules
		},
		URLs: func() (string, map[string]string) { return c.Host.Proxmox.URL, c.Host.Proxmox.Nodes },
		Token: func() (string, api.Secret, error) {
			secret, err := c.Host.Proxmox.TokenSecret()
			return c.Host.Proxmox.TokenID, api.Secret(secret), err
		},
		LoadVouched: func(under hosttrust.Record) map[string]string { return readMemory(memoryFile, under) },
		SaveVouched: func(under hosttrust.Record, fingerprints map[string]string) error {
			return writeMemory(memoryFile, memory{under, fingerprints})
		},
	})
}
