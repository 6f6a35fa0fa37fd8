//go:build slow || long

package commands

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestRootDoesNotServeAnotherUsersLedger(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to another user")
	}
	for _, variable := range sitetest.Cluster(t) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	dir := filepath.Join(t.TempDir(), "lab")
	walk{t}.do("init", dir, "--shared-token")
	path := filepath.Join(dir, "writ.yaml")
	conf, err := config.Load(path, os.Environ())
	must(t, err)

	// After sudo writ init in a user's folder, the mark is that user's, but no service has run as them.
	must(t, os.Chown(conf.Store.HighWater, 65534, 65534))
	must(t, config.CheckServiceUser(conf, path))
	if config.CheckServiceUser(conf, config.PackagedPath) == nil {
		t.Error("root may serve a package's new ledger")
	}

	must(t, os.MkdirAll(conf.Store.Views, 0o700))
	must(t, os.Chown(conf.Store.Views, 65534, 65534))
	var out bytes.Buffer
	if code := run(t.Context(), []string{"serve", "--config", path}, nil, &out, &out); code != 1 || !strings.Contains(out.String(), "#65534") {
		t.Errorf("got exit code %d, want a refusal that names the user:\n%s", code, &out)
	}

	// A service that has always run as root owns the mark.
	must(t, os.Chown(conf.Store.HighWater, 0, 0))
	must(t, config.CheckServiceUser(conf, path))
}
