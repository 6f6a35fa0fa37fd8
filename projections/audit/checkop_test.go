package audit_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

func TestCheckOpAcceptsAllClasses(t *testing.T) {
	slowtest.OnlyInLongRun(t)
	slowtest.Program(t, "jq")
	script, err := filepath.Abs("../../docs/examples/check-op.sh")
	if err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(t.TempDir(), "export")
	if err := os.WriteFile(path, export(t, allDone(t).memory), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, d := range deeds() {
		t.Run(d.name, func(t *testing.T) {
			check := exec.Command("sh", script)
			check.Dir = t.TempDir()
			check.Env = append(os.Environ(), "EXPORT="+path, "NONCE="+string(nonce(d.name)))
			if out, err := check.CombinedOutput(); err != nil {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}
