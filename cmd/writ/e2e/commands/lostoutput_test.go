//go:build slow || long

package commands

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

type unwritable struct{ err error }

func (u unwritable) Write([]byte) (int, error) { return 0, u.err }

func TestLostOutput(t *testing.T) {
	for _, c := range []struct {
		line string
		err  error
		code int
		says string
	}{
		{"audit seal --export EXPORT", syscall.ENOSPC, 1, "output was lost"},
		{"--json audit seal --export EXPORT", syscall.ENOSPC, 1, "no space"},
		{"ops ls --all --export EXPORT", syscall.ENOSPC, 1, "no space"},
		{"keygen --help", syscall.ENOSPC, 1, "no space"},
		{"keygen --out KEY --no-passphrase", syscall.ENOSPC, 0, "warning: output was lost"},
		{"--json keygen --out KEY --no-passphrase", syscall.ENOSPC, 0, "warning: output was lost"},
		{"version", syscall.EPIPE, 0, ""},
		{"--json keygen --out KEY --no-passphrase", syscall.EPIPE, 0, ""},
	} {
		args := writtest.Words(c.line)
		paths := strings.NewReplacer("EXPORT", exportWithRollback, "KEY", filepath.Join(t.TempDir(), "key"))
		for i := range args {
			args[i] = paths.Replace(args[i])
		}

		var said strings.Builder
		code := run(t.Context(), args, strings.NewReader(""), unwritable{c.err}, &said)
		if code != c.code || !strings.Contains(said.String(), c.says) || (c.says == "" && said.Len() > 0) {
			t.Errorf("writ %s: got %d and %q, want %d and %q", c.line, code, &said, c.code, c.says)
		}
	}
}

func TestLostSecretFailsItsCommand(t *testing.T) {
	for flags, want := range map[string]int{"--scope read": 1, "--scope read --json": 1, "--web": 1, "--scope read --out": 0} {
		for _, lost := range []error{syscall.ENOSPC, syscall.EPIPE} {
			_, config := tokensConfig(t)
			args := append([]string{"token", "create", "ci", "--config", config}, writtest.Words(flags)...)
			if strings.HasSuffix(flags, "--out") {
				args = append(args, filepath.Join(t.TempDir(), "token"))
			}

			var said strings.Builder
			code := run(t.Context(), args, strings.NewReader(""), unwritable{lost}, &said)
			if code != want || strings.Contains(said.String(), "new secret") != (want == 1) {
				t.Errorf("%s after %v: got %d and %q, want %d", flags, lost, code, &said, want)
			}
		}
	}
}
