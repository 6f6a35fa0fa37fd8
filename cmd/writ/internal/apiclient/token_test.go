//go:build slow || long

package apiclient

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestExportedTokenOnlyGoesToExportedURL(t *testing.T) {
	const exported = "https://writ.example.org"
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("of-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		url   string // $WRIT_URL
		flags Flags
		login *login
		want  string
	}{
		"no flags":         {url: exported, want: "exported"},
		"same --url":       {url: exported + "/", flags: Flags{URL: exported}, want: "exported"},
		"another --url":    {url: exported, flags: Flags{URL: "https://lab.example.org"}},
		"no $WRIT_URL":     {flags: Flags{URL: exported}},
		"local service":    {url: exported, flags: Flags{local: &config.Config{Listen: config.DefaultListen}}},
		"anonymous":        {url: exported, flags: Flags{}.WithoutToken()},
		"token file":       {url: exported, flags: Flags{tokenFile: file}, want: "of-file"},
		"certificate":      {url: exported, flags: Flags{certFile: "cert.pem"}},
		"login":            {url: exported, login: &login{URL: exported, Token: "of-login"}, want: "of-login"},
		"login of another": {url: exported, login: &login{URL: "https://lab.example.org", Token: "of-login"}, want: "exported"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(config.URLVariable, c.url)
			t.Setenv(config.TokenVariable, "exported\r")
			t.Setenv("XDG_CONFIG_HOME", t.TempDir())
			if c.login != nil {
				if _, err := c.login.save(); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := c.flags.locate(); err != nil {
				t.Fatal(err)
			}
			c.flags.certFile = "" // there is no such file
			service, err := c.flags.connect()
			if err != nil || string(service.token) != c.want {
				t.Errorf("got %+v, %v, want the token %q", service, err, c.want)
			}
		})
	}
}
