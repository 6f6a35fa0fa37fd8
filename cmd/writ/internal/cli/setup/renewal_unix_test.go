//go:build unix && (slow || long)

package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/systemd"
)

func TestRenewalTimerNeedsPackageAndSource(t *testing.T) {
	for _, c := range []struct {
		config, source string
		want           bool
	}{
		{config.PackagedPath, "source", true},
		{config.PackagedPath, "missing", false},
		{"site/writ.yaml", "source", false},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		for name, text := range map[string]string{"source": "", "systemctl": "#!/bin/sh\necho \"$*\" >>\"$0.calls\"\necho running\n"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		err := systemd.EnableRenewalTimer(t.Context(), c.config, filepath.Join(dir, c.source))
		calls, _ := os.ReadFile(filepath.Join(dir, "systemctl.calls"))
		if got := strings.Contains(string(calls), "enable --now "+systemd.RenewalUnit); err != nil || got != c.want {
			t.Errorf("%+v: got %v, and the calls %q", c, err, calls)
		}
	}
}
