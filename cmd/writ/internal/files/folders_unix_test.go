//go:build unix && (slow || long)

package files_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// The service must be able to use folders that root creates.
func TestMakeFolderKeepsOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root gives folders to others")
	}
	const service = 64_900
	around := t.TempDir()
	if err := os.Chown(around, service, service); err != nil {
		t.Fatal(err)
	}
	roots := filepath.Join(around, "roots")
	if err := os.Mkdir(roots, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(around, "a", "b"), filepath.Join(around, "a", "b"), roots} {
		if err := files.MakeFolder(path); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]uint32{"a": service, "a/b": service, "roots": 0} {
		info, err := os.Stat(filepath.Join(around, path))
		if err != nil {
			t.Fatal(err)
		}
		if is := info.Sys().(*syscall.Stat_t); is.Uid != want || (want != 0 && info.Mode().Perm() != 0o700) {
			t.Errorf("%s belongs to %d with mode %v, want %d", path, is.Uid, info.Mode(), want)
		}
	}
}
