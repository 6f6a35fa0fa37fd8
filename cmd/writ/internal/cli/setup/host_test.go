//go:build slow || long

package setup

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestLostToken(t *testing.T) {
	t.Parallel()
	there, lost := writtest.File(t, "secret", "s\n"), filepath.Join(t.TempDir(), "lost")
	for name, c := range map[string]struct {
		secret, password string // files
		steps            int
		refuses          string
	}{
		"nothing is lost":                        {there, there, 0, ""},
		"the token's secret":                     {lost, there, 1, ""},
		"the password":                           {there, lost, 0, "put it there"},
		"both":                                   {lost, lost, 0, "put it there"},
		"both are in the service's surroundings": {"", "", 0, ""},
		"the file is below one that is no folder": {filepath.Join(there, "secret"), there, 0, ""},
	} {
		have := &access.Access{
			Users: map[string]access.User{"writ@pve": {Tokens: map[string]access.Token{"look": {}}}, "launch@pve": {}},
			ACL:   []access.Entry{{Path: "/", Kind: "token", Who: "writ@pve!look", Role: "Look"}},
		}
		steps, err := lostToken(config.Proxmox{
			TokenID: "writ@pve!look", TokenSecretFile: c.secret, User: "launch@pve", PasswordFile: c.password,
		}, have)
		if len(steps) != c.steps || (err != nil) != (c.refuses != "") || (err != nil && !strings.Contains(err.Error(), c.refuses)) {
			t.Errorf("%s: got %v, %v; want %d steps, and %q", name, steps, err, c.steps, c.refuses)
		}
		if _, kept := have.Users["writ@pve"].Tokens["look"]; kept != (c.steps == 0) || kept != (len(have.ACL) == 1) {
			t.Errorf("%s: afterwards the host is taken to have %+v", name, have)
		}
	}
}
