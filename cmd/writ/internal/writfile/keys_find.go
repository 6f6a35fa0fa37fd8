package writfile

import (
	"cmp"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

// PersonalFolder returns the user's home folder, also behind sudo. It may be empty.
func PersonalFolder() string {
	if who := os.Getenv("SUDO_USER"); who != "" && who != "root" {
		if u, err := user.Lookup(who); err == nil {
			return u.HomeDir
		}
	}
	home, _ := localenv.Home()
	return home
}

// UseFile names the file of the private key.
func (f *KeyFlags) UseFile(path string) { f.file = path }

// KeyFingerprint returns the fingerprint of the named key, without asking for a passphrase. It is empty if the key can't be read.
func (f KeyFlags) KeyFingerprint() string {
	if f.agentKey != "" {
		return cmp.Or(publicKeyIn(f.agentKey), f.agentKey)
	}
	return cmp.Or(publicKeyIn(f.file), FingerprintOf(f.file))
}

// Find names the first of the user's usual keys that is wanted, unless a key is named already. Setup's own keys come first.
func (f *KeyFlags) Find(wanted func(fingerprint string) bool) {
	home := PersonalFolder()
	if f.Given() || home == "" {
		return
	}
	folder := filepath.Join(home, ".ssh")
	entries, _ := os.ReadDir(folder) // without the folder, there is no key
	for _, prefix := range []string{"writ_", "id_"} {
		for _, e := range entries {
			if !strings.HasPrefix(e.Name(), prefix) || strings.HasSuffix(e.Name(), ".pub") {
				continue
			}
			path := filepath.Join(folder, e.Name())
			if fingerprint := FingerprintOf(path); fingerprint != "" && wanted(fingerprint) {
				f.file = path
				return
			}
		}
	}
}
