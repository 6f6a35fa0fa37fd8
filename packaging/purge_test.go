//go:build slow || long

package packaging_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A purge leaves the ledger, and writ's users on the host. Setup can both use and remove them afterwards.
func TestSetupAfterPurge(t *testing.T) {
	deb, dir := newPackage(t, packages(t)), t.TempDir()
	sim, url := startHost(t)
	sim.SetPassword("root@pam", "secret")
	password, key := filepath.Join(dir, "password"), filepath.Join(dir, "key")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	setup := func(more ...string) string {
		return sh(t, "writ", append([]string{"setup", "--url", url, "--admin-password-file", password, "--yes"}, more...)...)
	}
	reinstall := func() {
		sh(t, "dpkg", "--purge", "writ")
		sh(t, "dpkg", "-i", deb)
	}
	sh(t, "dpkg", "-i", deb)
	sh(t, "writ", "keygen", "--out", key, "--person", "alice", "--no-passphrase")
	first := []string{"--person", "alice", "--key", key + ".pub", "--no-guest"}
	setup(first...)

	reinstall()
	if said := setup(first...); !strings.Contains(said, "ledger of an earlier installation") || !strings.Contains(said, "has all users") {
		t.Errorf("want the same ledger, and the same users on the host:\n%s", said)
	}
	r := serve(t, []string{"WRIT_LISTEN=127.0.0.1:0"}, true) // as the user writ, who must still own the ledger
	r.get(t, "/v1/ops")
	r.stop(t)

	reinstall()
	if said := setup("--undo"); !strings.Contains(said, "pveum user delete") {
		t.Errorf("--undo after a purge:\n%s", said)
	}
}

func TestPurgeNamesSecretsOfTools(t *testing.T) {
	script, err := os.ReadFile("removed")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir() // it may have a space, and the script doesn't quote its fixed paths
	here := `cd "$2" || exit` + "\n" + strings.NewReplacer("/etc/writ", ".", "/var/lib/writ", ".", "/run/systemd", ".").Replace(string(script))
	const file = "./gateway-clients.yaml"
	for member, want := range map[string]bool{"credential": false, "secret": true} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte("clients:\n  - name: ci\n    "+member+": x\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if said := sh(t, "sh", "-c", here, "removed", "purge", dir); strings.Contains(said, file) != want {
			t.Errorf("with a %s: got %q, want the file's name: %t", member, said, want)
		}
	}
}
