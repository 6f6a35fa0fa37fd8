//go:build unix && (slow || long)

package durable_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/internal/durable"
	"github.com/writ-pve/writ/internal/durable/durabletest"
)

// likeShare refuses what network shares refuse: renaming without replacing, and syncing a folder.
func likeShare(s durable.Step) error {
	if info, err := os.Stat(s.Path); s.Action == durable.RenamingNew || (s.Action == durable.Syncing && err == nil && info.IsDir()) {
		return syscall.EINVAL
	}
	return nil
}

func TestChangesWorkOnShares(t *testing.T) {
	for name, change := range changes {
		root := newRoot(t)
		durabletest.Watch(t, root, likeShare)

		err := change.do(filepath.Join(root, change.path))
		if got := describe(t, root); err != nil || got != change.want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, change.want)
		}
	}
}

func TestCreatingNeverOverwrites(t *testing.T) {
	for disk, refuse := range map[string]func(durable.Step) error{"local": nil, "share": likeShare} {
		for rival, appear := range map[string]func(path string) error{
			"file":        func(path string) error { return os.WriteFile(path, []byte("rival"), 0o600) },
			"folder":      func(path string) error { return os.Mkdir(path, 0o700) },
			"broken link": func(path string) error { return os.Symlink("nowhere", path) },
		} {
			root := t.TempDir()
			durabletest.Watch(t, root, refuse)
			file, folder := filepath.Join(root, "file"), filepath.Join(root, "folder")
			appeared := make(map[string]fs.FileInfo)
			meanwhile := func(path string) (err error) {
				must(t, appear(path))
				appeared[path], err = os.Lstat(path)
				return err
			}

			for path, err := range map[string]error{
				file:   durable.Create(file, 0o600, func(*os.File) error { return meanwhile(file) }),
				folder: durable.CreateFolder(folder, func(string) error { return meanwhile(folder) }),
			} {
				if now, _ := os.Lstat(path); !errors.Is(err, fs.ErrExist) || !os.SameFile(now, appeared[path]) {
					t.Errorf("%s, a %s at %s: got %v, want ErrExist and no change", disk, rival, path, err)
				}
			}
		}
	}
}

func TestCreateFolderChecksNameBeforeItFills(t *testing.T) {
	err := durable.CreateFolder(filepath.Join(newRoot(t), "folder")+"/", func(string) error { return errors.New("filled") })
	if !errors.Is(err, fs.ErrExist) {
		t.Errorf("got %v, want ErrExist", err)
	}
}

func TestCreateRespectsUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o027))
	root := t.TempDir()

	must(t, durable.Create(filepath.Join(root, "key.pub"), 0o644, text("key")))

	if got := describe(t, root); got != "key.pub=key(640)" {
		t.Errorf("got %q", got)
	}
}

func TestWritingFollowsLinksToFolders(t *testing.T) {
	root := newRoot(t)
	link := filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(filepath.Join(root, "folder"), link))

	must(t, durable.MakeFolder(link))
	must(t, durable.MakeFolder(filepath.Join(link, "x", "y")))
	must(t, durable.Create(link+"/../new", 0o600, inheriting(link+"/../new")))

	if got, want := describe(t, root), oldState+" folder/x folder/x/y new=new"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMakeOwnFolderIsDurableAndKeepsItsCreator(t *testing.T) {
	root := newRoot(t)
	disk := durabletest.Watch(t, root, nil)
	path := filepath.Join(root, "x", "y")

	must(t, durable.MakeOwnFolder(path))

	info, err := os.Stat(path)
	must(t, err)
	if owner := info.Sys().(*syscall.Stat_t).Uid; int(owner) != os.Geteuid() {
		t.Errorf("the folder belongs to %d", owner)
	}

	disk.Restore(disk.After(durabletest.PowerCut))
	_, err = os.Stat(path)
	must(t, err)
}

func TestLockLosesNoChange(t *testing.T) {
	const writers = 8
	path := filepath.Join(t.TempDir(), "count")
	increment := func() error {
		unlock, err := durable.LockFolder(filepath.Dir(path))
		if err != nil {
			return err
		}
		defer unlock()

		data, _ := os.ReadFile(path)
		count, _ := strconv.Atoi(string(data))
		return durable.Replace(path, text(strconv.Itoa(count+1)))
	}

	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			if err := increment(); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()

	if data, _ := os.ReadFile(path); string(data) != strconv.Itoa(writers) {
		t.Errorf("got %s, want %d", data, writers)
	}
}
