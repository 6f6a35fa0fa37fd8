//go:build slow || long

package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

// As root, it once replaced /dev/null.
func TestReplaceRejectsDevices(t *testing.T) {
	slowtest.Need(t, "Linux, for /proc", runtime.GOOS == "linux")
	dir := t.TempDir()
	for _, to := range []string{"/dev/zero", "/proc/self/status"} {
		link := filepath.Join(dir, filepath.Base(to))
		if err := os.Symlink(to, link); err != nil {
			t.Fatal(err)
		}
		if err := Replace(link, []byte("x")); err == nil {
			t.Errorf("%s was replaced", to)
		}
		if is, err := os.Readlink(link); err != nil || is != to {
			t.Errorf("%s has become %q, %v", to, is, err)
		}
	}
	file := filepath.Join(dir, "file")
	for _, text := range []string{"new", "again"} {
		if err := Replace(file, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(file); err != nil || string(got) != text {
			t.Errorf("got %q, %v, want %q", got, err, text)
		}
	}
}

func TestWriteNamesMissingFolder(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "missing")
	path := filepath.Join(folder, "file")

	for name, err := range map[string]error{"WriteNew": WriteNew(path, nil, 0o600), "Replace": Replace(path, nil)} {
		if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "create the folder "+folder+",") {
			t.Errorf("%s: got %v, want the advice to create %s", name, err, folder)
		}
	}
}
