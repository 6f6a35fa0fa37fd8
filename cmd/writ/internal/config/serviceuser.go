package config

import (
	"fmt"
	"os"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// LoadToServe reads a configuration with this process's environment, and checks that this process may run its service.
func LoadToServe(path string) (*Config, error) {
	c, err := Load(path, os.Environ())
	if err != nil {
		return nil, err
	}
	if err := CheckServiceUser(c, path); err != nil {
		return nil, err
	}
	return c, c.CheckCredentials(os.Environ())
}

// CheckServiceUser stops root from running another user's service. Root would leave files that the service can't open afterwards.
func CheckServiceUser(conf *Config, configPath string) error {
	// The service keeps replacing the high-water mark, so the mark belongs to root if root normally runs it. Before the first start
	// there are no views, and only a package says which user will run the service.
	owner := files.Owner(conf.Store.HighWater)
	isTheirs := files.Owner(conf.Store.Views) == owner || configPath == PackagedPath
	if os.Geteuid() != 0 || owner == 0 || !isTheirs {
		return nil
	}
	return fmt.Errorf("%s belongs to user %d. As root, writ serve would leave files that this user's service can't open.\n"+
		"With a package, run: systemctl start writ. Otherwise: sudo -u '#%d' writ serve --config %s",
		conf.Store.HighWater, owner, owner, files.ShellQuote(configPath))
}
