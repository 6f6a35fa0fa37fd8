//go:build unix && (slow || long)

package config

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/op"
)

// With a package, root owns the configuration, and the service has its own user.
func TestServiceCanReadFilesOfRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root gives files to others")
	}
	c, err := Load(writtest.File(t, "writ.yaml", writtest.Config+"tokens_file: tokens.yaml\n"), nil)
	must(t, err)
	c.Store.HighWater = filepath.Join(t.TempDir(), "ledger-highwater")
	const service = 64_900
	must(t, os.WriteFile(c.Store.HighWater, nil, 0o600))
	must(t, os.Chown(c.Store.HighWater, service, service))
	for range 2 { // also one that was root's before
		err = c.AddToken(TokenEntry{
			Name: "alice", SHA256: op.DigestOf([]byte("a token")), Scopes: []route.Scope{route.ScopeRead},
		}, func() error {
			return nil
		})
		must(t, err)
		must(t, c.ChangeGatewayClients(func(*GatewayClients) error { return nil }))
		for _, path := range []string{c.TokensFile, c.Serve.ProxmoxClientsFile} {
			info, err := os.Stat(path)
			must(t, err)
			if is := info.Sys().(*syscall.Stat_t); is.Uid != service || info.Mode().Perm() != 0o600 {
				t.Errorf("%s belongs to %d with mode %v, want it to be the service's alone", path, is.Uid, info.Mode())
			}
			must(t, os.Chown(path, 0, 0))
		}
		must(t, c.ChangeTokens(func(f *TokensFile) error { f.Tokens = nil; return nil }))
	}
}

// The owner of the high-water mark is the service's user. root may have restored the mark from a
// backup, and a new instance has none yet.
func TestReadableFilesKeepTheirOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root gives files to others")
	}
	const service, person = 64_900, 64_901
	type file struct {
		uid, gid int
		mode     os.FileMode
	}
	for name, c := range map[string]struct {
		mark   *file // nil: there is none, and its folder is the service's
		before file
		want   file
	}{
		"root's, for the service's group":  {&file{service, service, 0o600}, file{0, service, 0o640}, file{0, service, 0o640}},
		"root's, for everybody":            {&file{service, service, 0o600}, file{0, 0, 0o644}, file{0, 0, 0o644}},
		"another group's":                  {&file{service, service, 0o600}, file{0, person, 0o640}, file{service, service, 0o640}},
		"the service's, its mark root's":   {&file{0, 0, 0o600}, file{service, service, 0o600}, file{service, service, 0o600}},
		"root's, and no mark yet":          {nil, file{0, 0, 0o600}, file{service, service, 0o600}},
		"a person's, who is not a service": {&file{0, 0, 0o600}, file{person, person, 0o600}, file{person, person, 0o600}},
	} {
		t.Run(name, func(t *testing.T) {
			conf, err := Load(writtest.File(t, "writ.yaml", writtest.Config+"tokens_file: tokens.yaml\n"), nil)
			must(t, err)
			put := func(path string, f file) {
				must(t, errors.Join(os.WriteFile(path, []byte("tokens: []\n"), f.mode), os.Chown(path, f.uid, f.gid)))
			}
			state := t.TempDir()
			must(t, os.Chown(state, service, service))
			conf.Store.HighWater = filepath.Join(state, "ledger-highwater")
			if c.mark != nil {
				put(conf.Store.HighWater, *c.mark)
			}
			put(conf.TokensFile, c.before)
			must(t, conf.ChangeTokens(func(*TokensFile) error { return nil }))
			info, err := os.Stat(conf.TokensFile)
			must(t, err)
			is := info.Sys().(*syscall.Stat_t)
			if got := (file{int(is.Uid), int(is.Gid), info.Mode().Perm()}); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
