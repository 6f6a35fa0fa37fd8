package files

import (
	"os"
	"path/filepath"
	"runtime"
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
