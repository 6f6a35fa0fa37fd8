//go:build slow || long

package pvehost

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestTakeDefaultFindsTheConfiguration(t *testing.T) {
	elsewhere := filepath.Join(t.TempDir(), "other.yaml")
	for name, c := range map[string]struct {
		here  bool // a writ.yaml
		named string
		given Flags
		want  string
	}{
		"an empty folder":               {},
		"a folder with one":             {here: true, want: config.FileName},
		"one that the variable names":   {here: true, named: elsewhere, want: elsewhere},
		"another host is named":         {here: true, given: Flags{url: "https://pve1.example:8006"}},
		"half of another host is named": {here: true, given: Flags{tokenID: "alice@pve!look"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv(config.PathVariable, c.named)
			for _, path := range []string{config.FileName, elsewhere} {
				if path == elsewhere || c.here {
					if err := os.WriteFile(path, nil, 0o600); err != nil {
						t.Fatal(err)
					}
				}
			}
			f := c.given
			if f.TakeDefault(); f.Config != c.want {
				t.Errorf("got the configuration %q, want %q", f.Config, c.want)
			}
		})
	}
}
