//go:build slow || long

package ledger_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestReadOnlyLedgerAsksForACopy(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "year-end")
	if err := ledger.CreateEmbedded(dir, dir+"-highwater", "3f9c2ab41d6e4a70"); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(dir, "LOCK"), 0o400); err != nil {
		t.Fatal(err)
	}

	if os.Geteuid() == 0 { // root may write to any file
		becomeOwnerOf(t, filepath.Dir(filepath.Dir(dir)))
	}

	if _, err := ledger.OpenWhole(dir); err == nil || !strings.Contains(err.Error(), "writable copy") {
		t.Errorf("got %v, want the advice to use a copy", err)
	}
}

// becomeOwnerOf gives a folder to an ordinary user. The whole process then acts as that user, so the test must not be parallel.
func becomeOwnerOf(t *testing.T, dir string) {
	t.Helper()
	const user = 65534

	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, user, -1))
	})
	if err == nil {
		err = syscall.Seteuid(user)
	}
	slowtest.Need(t, "a second user", err == nil)

	t.Cleanup(func() {
		if err := syscall.Seteuid(0); err != nil {
			t.Fatal(err)
		}
	})
}
