//go:build slow || long

package packaging_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

// runWithSystemctl runs a script in a folder that stands for /run. Its systemctl prints the system's state, and notes a restart that
// finds the mark of an unattended stop. It returns that folder.
func runWithSystemctl(t *testing.T, script, state string) (dir string) {
	t.Helper()
	slowtest.Program(t, "sh")
	dir = t.TempDir()

	const prelude = `cd "$1" && mkdir -p writ systemd/system state || exit
		state=$2
		systemctl() { echo "$state"; [ "$1" != try-restart ] || [ ! -e writ/unattended ] || : >marked-restart; }
		command() { false; }
		getent() { :; }
	`
	here := strings.NewReplacer("/run/", "./", "/var/lib/writ", "./state", "/etc/systemd", "./etc").Replace(script)
	sh(t, "sh", "-c", prelude+here, "script", dir, state)
	return dir
}

func TestUnitMarksOnlyStopsOfAShutdown(t *testing.T) {
	unit, err := os.ReadFile("writ.service")
	if err != nil {
		t.Fatal(err)
	}
	stop := regexp.MustCompile(`(?m)^ExecStop=-\+/bin/sh -c '(.*)'$`).FindSubmatch(unit)
	if stop == nil || !strings.Contains(string(unit), "\nRuntimeDirectory=writ\n") {
		t.Fatal("the unit lacks its ExecStop or its runtime folder")
	}

	for state, want := range map[string]bool{"stopping": true, "running": false, "degraded": false} {
		dir := runWithSystemctl(t, strings.ReplaceAll(string(stop[1]), "$$", "$"), state)
		if _, err := os.Stat(filepath.Join(dir, "writ/unattended")); (err == nil) != want {
			t.Errorf("while the system is %s: got %v, want a mark: %t", state, err, want)
		}
	}
}

func TestUpgradeMarksItsRestart(t *testing.T) {
	script, err := os.ReadFile("installed")
	if err != nil {
		t.Fatal(err)
	}

	dir := runWithSystemctl(t, string(script), "running")
	if _, err := os.Stat(filepath.Join(dir, "marked-restart")); err != nil {
		t.Errorf("the restart would accept a wrong clock: %v", err)
	}
}
