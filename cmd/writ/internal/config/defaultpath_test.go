//go:build slow || long

package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

func TestDefaultPath(t *testing.T) {
	t.Setenv(PathVariable, "")
	t.Chdir(t.TempDir())
	defer func(path string) { localenv.Config = path }(localenv.Config)
	localenv.Config = filepath.Join(t.TempDir(), FileName)
	expect := func(want string) {
		t.Helper()
		if got := DefaultPath(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	expect(FileName) // neither exists
	for _, file := range []string{localenv.Config, FileName} {
		must(t, os.WriteFile(file, nil, 0o600))
		expect(file) // that of the working folder comes first
	}
	t.Setenv(PathVariable, "other.yaml")
	expect("other.yaml")
}
