//go:build slow || long

package commands

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// npm lets one test install at a time: the others find what it installed.
var npm sync.Mutex

// nodePackages returns the folder with exactly the packages of the lock file of
// the example for Node. Where tests must not skip, it installs them.
func nodePackages(t *testing.T) string {
	t.Helper()
	source := filepath.Join(repository, "docs", "examples", "subscribe-node")
	lock, err := os.ReadFile(filepath.Join(source, "package-lock.json"))
	must(t, err)
	dir, err := filepath.Abs(filepath.Join(repository, ".ci", "tools", "node", fmt.Sprintf("%.8x", sha256.Sum256(lock))))
	must(t, err)
	npm.Lock()
	defer npm.Unlock()
	err = makeOnce(dir, func(fresh string) error {
		if err := os.CopyFS(fresh, os.DirFS(source)); err != nil {
			return err
		}
		install := exec.Command("npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")
		install.Dir = fresh
		if out, err := install.CombinedOutput(); err != nil {
			return fmt.Errorf("npm ci: %w\n%s", err, out)
		}
		return nil
	})
	must(t, err)
	return filepath.Join(dir, "node_modules")
}

// makeOnce creates a folder, unless it is there. It appears complete, and stays
// as it is: others may use it already, in this process and in others.
func makeOnce(dir string, fill func(fresh string) error) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	fresh, err := os.MkdirTemp(filepath.Dir(dir), "new-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(fresh) }()
	if err := fill(fresh); err != nil {
		return err
	}
	if err := os.Rename(fresh, dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Parallel tests share the result.
func TestMakeOnceKeepsExisting(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "packages")
	var filling, done sync.WaitGroup
	filling.Add(2)
	seen := make([]string, 2)
	for i := range seen {
		done.Go(func() {
			err := makeOnce(dir, func(fresh string) error {
				filling.Done()
				filling.Wait() // until both have found nothing there
				return os.WriteFile(filepath.Join(fresh, "maker"), fmt.Append(nil, i), 0o600)
			})
			if err != nil {
				t.Error(err)
			}
			maker, err := os.ReadFile(filepath.Join(dir, "maker"))
			if err != nil {
				t.Error(err)
			}
			seen[i] = string(maker)
		})
	}
	done.Wait()
	if seen[0] != seen[1] {
		t.Errorf("the folder was made by %s, then replaced by %s", seen[0], seen[1])
	}
	if left, err := os.ReadDir(filepath.Dir(dir)); err != nil || len(left) != 1 {
		t.Errorf("beside the folder: %v, %v", left, err)
	}
}
