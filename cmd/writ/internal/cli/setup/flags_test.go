//go:build slow || long

package setup

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestSetupRejectsWrongFlagsBeforeItWrites(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	used, missing := strconv.Itoa(l.Addr().(*net.TCPAddr).Port), filepath.Join(t.TempDir(), "missing")
	cert := newCertificate(t, filepath.Join(t.TempDir(), "page"), inDays(10), "writ.example.org")
	mail := []string{"--notices", "ops@example.org", "--mail-server", l.Addr().String()}
	proxy := []string{"--certificate", "https://writ.example.org"}
	// The error must name the last flag.
	for _, flags := range [][]string{
		{"--person", "Alice Smith"},
		{"--key", missing},
		{"--vmids", "all"},
		{"--within", "100"},
		{"--admin-password-file", missing},
		{"--admin-password-file", ""},
		{"--recycle-bin", "soon"},
		{"--empty-bin", "perhaps"},
		{"--approve-stop", "perhaps"},
		{"--complete-policy", "perhaps"},
		{"--wipe-rights", "perhaps"},
		{"--certificate", missing},
		{"--certificate", "http://writ.example.org"},
		{"--certificate", cert, "--certificate-key", missing},
		{"--certificate", cert, "--name", "writ.example.com"},
		slices.Concat(proxy, []string{"--gateway-url", "writ.example.org"}),
		slices.Concat(proxy, []string{"--gateway-url", "https://writ.example.org"}),
		slices.Concat(proxy, []string{"--page-port", "80"}),
		slices.Concat(proxy, []string{"--page-port", used}),
		{"--page-port", "7421"},
		{"--gateway-port", used},
		{"--notices", "pigeon"},
		{"--seals", "pigeon"},
		{"--events", "80"},
		{"--events", used},
		slices.Concat(mail, []string{"--mail-server", "my server"}),
		slices.Concat(mail, []string{"--mail-from", "no address"}),
		slices.Concat(mail, []string{"--mail-user", "writ", "--notices-secret-file", missing}),
		slices.Concat(mail, []string{"--mail-user", "writ", "--notices-secret-file", ""}),
	} {
		dir := t.TempDir()
		code, said := runSetup(s, slices.Concat([]string{"--yes", "--config", filepath.Join(dir, "writ.yaml")}, flags)...)
		if written, _ := os.ReadDir(dir); code != 2 || !strings.Contains(said, flags[len(flags)-2]) || len(written) > 0 {
			t.Errorf("%q: exit code %d, and %d files were written:\n%s", flags, code, len(written), said)
		}
	}
}

func TestSecondSetupNamesFlagsThatItIgnores(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	wantSetup(s, 0, "All is set up.", "--yes", "--vmids", "100-199", "--within", "qemu/100")
	wantSetup(s, 0, "All is set up.", "--yes", "--vmids", "100-199", "--within", "qemu/100")
	before, other := configAndPolicy(s), newAlice(t).line
	for want, flags := range map[string][]string{
		"the key was not added. Add this line to the keys of ben":   {"--person", "ben", "--key", writtest.File(t, "ben.pub", other+"\n")},
		"the key was not added. Add this line to the keys of alice": {"--key", other, "--notices", "none"},
		"writ invite ben": {"--person", "ben", "--key", ""},
		"--vmids: ":       {"--vmids", "100-299"},
		"--within: ":      {"--within", "qemu/101"},
	} {
		code, said := runSetup(s, append(flags, "--yes")...)
		if code != 0 || !strings.Contains(said, want) || !strings.Contains(said, "read the warnings above") || configAndPolicy(s) != before {
			t.Errorf("%q: exit code %d, want 0, %q, and no change:\n%s", flags, code, want, said)
		}
	}
}
