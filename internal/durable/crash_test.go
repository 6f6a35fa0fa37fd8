//go:build unix && (slow || long)

package durable_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/writ-pve/writ/internal/durable"
	"github.com/writ-pve/writ/internal/durable/durabletest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func text(s string) durable.Fill {
	return func(f *os.File) error {
		_, err := f.WriteString(s)
		return err
	}
}

// newRoot returns a folder with the file "file" and the folder "folder". Under root, they belong to another user.
func newRoot(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	must(t, os.WriteFile(filepath.Join(root, "file"), []byte("old"), 0o600))
	must(t, os.Chmod(filepath.Join(root, "file"), 0o640))
	must(t, os.Mkdir(filepath.Join(root, "folder"), 0o700))
	must(t, fillFolder(filepath.Join(root, "folder")))

	if os.Geteuid() == 0 {
		must(t, os.Chown(root, 64_900, 64_900))
		must(t, durable.GiveToOwnerOf(root, "."))
	}
	return root
}

func fillFolder(folder string) error {
	return errors.Join(
		os.WriteFile(filepath.Join(folder, "a"), []byte("1"), 0o600),
		os.Mkdir(filepath.Join(folder, "sub"), 0o700),
		os.WriteFile(filepath.Join(folder, "sub", "b"), []byte("2"), 0o600),
	)
}

// describe lists what isn't hidden. It notes files that others may read, and everything that has another owner than root has.
func describe(t *testing.T, root string) string {
	t.Helper()
	owner := func(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Uid }
	top, err := os.Stat(root)
	must(t, err)

	var found []string
	must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || strings.Contains("/"+name, "/.") {
			return err
		}
		info, err := e.Info()
		must(t, err)

		if !e.IsDir() {
			data, err := os.ReadFile(filepath.Join(root, name))
			must(t, err)
			name += "=" + string(data)
		}
		if info.Mode()&0o077 != 0 {
			name += fmt.Sprintf("(%o)", info.Mode().Perm())
		}
		if owner(info) != owner(top) {
			name += "(other owner)"
		}
		found = append(found, name)
		return nil
	}))
	return strings.Join(found, " ")
}

const (
	oldFile   = "file=old(640)"
	oldFolder = "folder folder/a=1 folder/sub folder/sub/b=2"
	oldState  = oldFile + " " + oldFolder
)

func inheriting(path string) durable.Fill {
	return func(f *os.File) error { return errors.Join(text("new")(f), durable.Inherit(f, path)) }
}

// changes has each way to change a disk, with the path to change and the state afterwards.
var changes = map[string]struct {
	path, want string
	do         func(path string) error
}{
	"Create":  {"new", oldState + " new=new", func(path string) error { return durable.Create(path, 0o600, inheriting(path)) }},
	"Replace": {"file", "file=new(640) " + oldFolder, func(path string) error { return durable.Replace(path, inheriting(path)) }},
	"Remove":  {"file", oldFolder, durable.Remove},
	"Rename": {"new", oldFolder + " new=old(640)", func(path string) error {
		return durable.Rename(filepath.Join(filepath.Dir(path), "file"), path)
	}},
	"CreateFolder": {"new", oldState + " new new/a=1 new/sub new/sub/b=2", func(path string) error {
		return durable.CreateFolder(path, fillFolder)
	}},
	"MakeFolder":   {"new", oldState + " new", durable.MakeFolder},
	"RemoveFolder": {"folder", oldFile, durable.RemoveFolder},
}

func TestCrashLeavesOldStateOrNewOne(t *testing.T) {
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			root := newRoot(t)
			var disk *durabletest.Disk
			left := make(map[string]*durabletest.Image)
			confirmed := make(map[string]*durabletest.Image)
			crash := func(into map[string]*durabletest.Image, when string) {
				for _, c := range []durabletest.Crash{durabletest.Kill, durabletest.PowerCut, durabletest.NamesOnly} {
					into[fmt.Sprint(c, " ", when)] = disk.After(c)
				}
			}
			disk = durabletest.Watch(t, root, func(s durable.Step) error {
				crash(left, fmt.Sprint("before ", s))
				return nil
			})

			must(t, change.do(filepath.Join(root, change.path)))
			crash(confirmed, "at the end")

			for when, image := range confirmed {
				disk.Restore(image)
				if got := describe(t, root); got != change.want {
					t.Errorf("%s: got %q, want %q", when, got, change.want)
				}
			}
			for when, image := range left {
				disk.Restore(image)
				if describe(t, root) == oldState {
					must(t, change.do(filepath.Join(root, change.path)))
				}
				if got := describe(t, root); got != change.want {
					t.Errorf("%s: got %q, want %q", when, got, change.want)
				}
			}
		})
	}
}

func TestFailedStepLeavesOldStateAndNoTemporaryFile(t *testing.T) {
	for name, change := range changes {
		t.Run(name, func(t *testing.T) {
			for failing, steps := 1, 1; failing <= steps; failing++ {
				root := newRoot(t)
				steps = 0
				durabletest.Watch(t, root, func(s durable.Step) error {
					if s.Action == durable.Removing {
						return nil // that needs no room
					}
					if steps++; steps == failing {
						return syscall.ENOSPC
					}
					return nil
				})

				err := change.do(filepath.Join(root, change.path))

				want := oldState
				if err == nil || (errors.Is(err, durable.ErrUnsynced) && name != "Create") {
					want = change.want
				}
				hidden, _ := filepath.Glob(filepath.Join(root, ".*"))
				if got := describe(t, root); got != want || len(hidden) > 0 {
					t.Errorf("step %d, error %v: got %q and %q, want %q", failing, err, got, hidden, want)
				}
				if steps >= failing && err == nil && name != "RemoveFolder" {
					t.Errorf("step %d has failed without an error", failing)
				}
				if err != nil {
					steps++ // there may be more
				}
			}
		})
	}
}

func TestRemovalOfFolderLosesNameFirstAndCanBeRepeated(t *testing.T) {
	root := newRoot(t)
	folder := filepath.Join(root, "folder")
	var disk *durabletest.Disk
	var left *durabletest.Image
	disk = durabletest.Watch(t, root, func(s durable.Step) error {
		if s.Action == durable.Removing {
			left = disk.After(durabletest.PowerCut)
		}
		return nil
	})
	must(t, durable.RemoveFolder(folder))

	disk.Restore(left)
	if got := describe(t, root); got != oldFile {
		t.Errorf("when the folder is emptied, the disk has %q", got)
	}

	must(t, durable.RemoveFolder(folder))
	if entries, _ := os.ReadDir(root); len(entries) != 1 {
		t.Errorf("after the repeat, there are %v", entries)
	}
}
