package config

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/textfile"
)

// Parse is like Load, but takes the content of a configuration that isn't at its path yet.
func Parse(path string, data []byte, environ []string) (*Config, error) {
	text, err := textfile.DecodePlain(data)
	if err != nil {
		return nil, fmt.Errorf("config %s: %w", path, err)
	}
	c := Default()
	y, err := files.ParseYAML(path, text, &c)
	if err != nil {
		return nil, err
	}
	return c.complete(path, y, nil, environ)
}

// BackedUpFiles returns the files that belong in a backup, whether they exist or not. It leaves out the high-water mark, which
// must never be restored, and the password of root@pam.
func (c *Config) BackedUpFiles() []string {
	s := c.Store
	leftOut := []string{"", s.Embedded.Path, s.Views, s.Backups, s.HighWater, c.Serve.ProxmoxChanges, c.Host.Proxmox.WipePasswordFile}
	var all []string
	for _, p := range c.paths() {
		if !slices.Contains(leftOut, *p) && !slices.Contains(all, *p) {
			all = append(all, *p)
		}
	}
	return all
}

// EndSignIns signs out every browser that a link has signed in, and voids unused links. Each person keeps one link whose secret
// was thrown away: only callers with a link may sign in with a passkey.
func (c *Config) EndSignIns() error {
	if c.TokensFile == "" || files.Missing(c.TokensFile) {
		return nil
	}
	return c.ChangeTokens(func(file *TokensFile) error {
		for i, t := range file.Tokens {
			if len(t.Links) > 0 {
				file.Tokens[i].Links = []LinkEntry{{SHA256: op.DigestOf([]byte(NewSecret())), Created: t.Links[0].Created}}
			}
		}
		return nil
	})
}
