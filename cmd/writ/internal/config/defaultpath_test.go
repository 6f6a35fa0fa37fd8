package config

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDefaultPath(t *testing.T) {
	t.Setenv(PathVariable, "")
	t.Chdir(t.TempDir())
	installed = filepath.Join(t.TempDir(), FileName)
	defer func() { installed = PackagedPath }()
	expect := func(want string) {
		t.Helper()
		if got := DefaultPath(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	expect(FileName) // neither exists
	for _, file := range []string{installed, FileName} {
		must(t, os.WriteFile(file, nil, 0o600))
		expect(file) // that of the working folder comes first
	}
	t.Setenv(PathVariable, "other.yaml")
	expect("other.yaml")
}
