//go:build slow || long

package config_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// The service's user can't read /etc/writ/credentials.
func TestSecretsFromSystemd(t *testing.T) {
	path := writtest.File(t, "writ.yaml",
		writtest.Config+"tokens_file: credentials/tokens\nnotify: [{name: a, type: ntfy, url_file: credentials/ntfy, people: [alice], of: [alarm]}]\n")
	given := t.TempDir()
	for _, name := range []string{"credentials_ntfy", "elsewhere_tokens"} {
		if err := os.WriteFile(filepath.Join(given, name), []byte("https://ntfy.example.org/x\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := config.Load(path, []string{"CREDENTIALS_DIRECTORY=" + given})
	if err != nil {
		t.Fatal(err)
	}
	if want := filepath.Join(given, "credentials_ntfy"); c.Notify[0].URLFile != want {
		t.Errorf("the address is read from %s, want %s", c.Notify[0].URLFile, want)
	}
	if want := filepath.Join(filepath.Dir(path), "credentials", "tokens"); c.TokensFile != want {
		t.Errorf("tokens are read from %s, want %s, as the service was not given that folder", c.TokensFile, want)
	}
}
