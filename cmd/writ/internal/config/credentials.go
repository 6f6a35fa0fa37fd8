package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// takeCredentials uses the copies that systemd has made of secret files, so that the service can't
// read the originals. With LoadCredential=credentials:/etc/writ/credentials the copy of
// /etc/writ/credentials/NAME is called credentials_NAME.
func (c *Config) takeCredentials(environ []string) {
	var dir string
	for _, v := range environ {
		if d, ok := strings.CutPrefix(v, "CREDENTIALS_DIRECTORY="); ok {
			dir = d
		}
	}
	if dir == "" {
		return
	}
	for _, p := range c.paths() {
		if *p == "" {
			continue
		}
		given := filepath.Join(dir, filepath.Base(filepath.Dir(*p))+"_"+filepath.Base(*p))
		if _, err := os.Stat(given); err == nil {
			*p = given
		}
	}
}

// CheckCredentials returns an error if systemd runs this program, but has not passed it the secrets that only root can
// read. Images for LXC clear LoadCredential= in every unit (distrobuilder: lxc.generator).
func (c *Config) CheckCredentials(environ []string) error {
	has := func(name string) bool {
		return slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, name+"=") })
	}
	if !has("INVOCATION_ID") || has("CREDENTIALS_DIRECTORY") {
		return nil
	}
	for _, p := range c.paths() {
		if filepath.Base(filepath.Dir(*p)) != "credentials" {
			continue
		}
		if f, err := os.Open(*p); err == nil {
			_ = f.Close()
		} else if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w: systemd has not passed it to the service. "+
				"Many images for LXC containers switch that off (LoadCredential=).\n"+
				"On the container's node, turn on nesting: pct set VMID --features nesting=1; then restart the container.\n"+
				"In the container, load credentials again: see In an LXC container in docs/installing.md", err)
		}
	}
	return nil
}
