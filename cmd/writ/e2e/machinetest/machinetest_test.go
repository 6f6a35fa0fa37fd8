//go:build slow || long

package machinetest_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

func TestIsolateHidesUserAndDefaultPorts(t *testing.T) {
	home := t.TempDir()
	for name, value := range map[string]string{"HOME": home, "WRIT_URL": "https://writ.example.org", "WRIT_TEST_PLAIN": "writ"} {
		t.Setenv(name, value)
	}
	machinetest.Isolate()
	if hidden, kept := os.Getenv("WRIT_URL"), os.Getenv("WRIT_TEST_PLAIN"); hidden != "" || kept != "writ" {
		t.Errorf("got WRIT_URL=%q and WRIT_TEST_PLAIN=%q, want only the latter", hidden, kept)
	}
	if got, _ := localenv.Home(); got == home {
		t.Error("the program sees the user's home")
	}
	for _, port := range []string{"7420", "8006"} {
		// This network doesn't exist, so a real dialer fails with another error, and sends nothing.
		if _, err := localenv.Dial(t.Context(), "none", "127.0.0.1:"+port); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("port %s: got %v, want it refused", port, err)
		}
	}
}

// withoutMachine are the packages whose tests run no code that uses package localenv.
var withoutMachine = []string{"archive", "clock", "console", "files", "planted", "simulation"}

func TestEveryPackageIsIsolated(t *testing.T) {
	isolated := make(map[string]bool)
	eachGoFile(t, func(path, text string) {
		if dir := filepath.Dir(path); strings.HasSuffix(path, "_test.go") {
			isolated[dir] = isolated[dir] || strings.Contains(text, "machinetest.Isolate()")
		}
	})
	for dir, ok := range isolated {
		if !ok && !slices.Contains(withoutMachine, filepath.Base(dir)) {
			t.Errorf("%s: call machinetest.Isolate() in TestMain", dir)
		}
	}
}

func TestProgramReachesMachineThroughOnePackage(t *testing.T) {
	eachGoFile(t, func(path, text string) {
		mayReach := slices.Contains([]string{"localenv", "machinetest"}, filepath.Base(filepath.Dir(path)))
		if mayReach || strings.HasSuffix(path, "_test.go") {
			return
		}
		for _, direct := range []string{"os.UserHomeDir", `"/etc/pve/local`, `"/root/`, `ctx, "tailscale"`} {
			if strings.Contains(text, direct) {
				t.Errorf("%s has %s: use package localenv, which tests can redirect", path, direct)
			}
		}
	})
}

// eachGoFile visits the source files below cmd/writ.
func eachGoFile(t *testing.T, visit func(path, text string)) {
	t.Helper()
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		text, err := os.ReadFile(path)
		visit(path, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
