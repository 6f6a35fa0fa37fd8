package pebbleviews_test

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/internal/crashtest"
	"github.com/writ-pve/writ/projections/viewtest"
)

// stepwise removes a folder's entries one by one, as the operating system does.
type stepwise struct{ vfs.FS }

func (s stepwise) RemoveAll(name string) error {
	entries, _ := s.List(name) // a file has none
	for _, entry := range entries {
		if err := s.RemoveAll(s.PathJoin(name, entry)); err != nil {
			return err
		}
	}
	if err := s.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// recordInterruptions returns a disk, and a list that gets what a kill or a power cut would leave before each of its changes.
func recordInterruptions(disk *crashtest.Disk, until func(errorfs.Op) bool) (vfs.FS, *[]vfs.FS) {
	var left []vfs.FS
	random := rand.New(rand.NewPCG(1, 1))
	isOver := false
	return stepwise{errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if isOver || op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
			return nil
		}
		for _, kept := range []int{0, 50, 100} {
			left = append(left, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: random}))
		}
		if until(op) {
			isOver = true
		}
		return nil
	}))}, &left
}

func TestInterruptedDeleteLeavesAllViewsOrNone(t *testing.T) {
	disk := crashtest.NewDisk()
	s := open(t, "views", pebbleviews.Options{FS: disk})
	commit(t, view(t, s, "a"), set("k", "v"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	watched, left := recordInterruptions(disk, func(errorfs.Op) bool { return false })
	if err := pebbleviews.Delete("views", pebbleviews.Options{FS: watched}); err != nil {
		t.Fatal(err)
	}
	if _, err := disk.CrashClone(vfs.CrashCloneCfg{}).Stat("views"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a power cut after Delete brings the folder back (error %v)", err)
	}

	whole := 0
	for i, disk := range *left {
		o := pebbleviews.Options{FS: disk}
		if _, err := disk.Stat("views"); err == nil {
			whole++
			s := open(t, "views", o)
			if got := viewtest.Dump(t, view(t, s, "a"), ""); got != "\"k\" = \"v\"\n" {
				t.Errorf("interruption %d: the view holds %q", i, got)
			}
			_ = s.Close()
		}

		err := pebbleviews.Delete("views", o)
		if names, _ := disk.List(""); err != nil || len(names) > 0 {
			t.Errorf("interruption %d: the repeat has left %v (error %v)", i, names, err)
		}
	}
	if whole == 0 || whole == len(*left) {
		t.Errorf("%d of %d interruptions have left the folder, want some", whole, len(*left))
	}
}

func TestNewFolderGetsItsNameWhenWhole(t *testing.T) {
	// Pebble's own files come later, and it copes with a crash among them.
	watched, left := recordInterruptions(crashtest.NewDisk(), func(op errorfs.Op) bool { return filepath.Base(op.Path) == "db" })
	open(t, "views", pebbleviews.Options{FS: watched})

	named := 0
	for i, disk := range *left {
		if _, err := disk.Stat("views"); err == nil {
			named++
			if _, err := disk.Stat("views/writ-views"); err != nil {
				t.Errorf("interruption %d: the folder has no marker: %v", i, err)
			}
			continue
		}

		open(t, "views", pebbleviews.Options{FS: disk})
		if names, _ := disk.List(""); len(names) != 1 {
			t.Errorf("interruption %d: the repeat has left %v", i, names)
		}
	}
	if named == 0 || named == len(*left) {
		t.Errorf("%d of %d interruptions have left the folder, want some", named, len(*left))
	}
}

func TestDeleteRejectsOpenAndForeignFolders(t *testing.T) {
	held, foreign := filepath.Join(t.TempDir(), "views")+string(filepath.Separator), t.TempDir()
	s := open(t, held, pebbleviews.Options{})
	if err := os.WriteFile(filepath.Join(foreign, "notes.txt"), nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for dir, want := range map[string]string{held: "another process holds", foreign: "not a folder of views"} {
		err := pebbleviews.Delete(dir, pebbleviews.Options{})
		if entries, _ := os.ReadDir(dir); err == nil || !strings.Contains(err.Error(), want) || len(entries) == 0 {
			t.Errorf("got error %v and %d entries, want %q and the folder untouched", err, len(entries), want)
		}
	}

	if err := errors.Join(s.Close(), pebbleviews.Delete(held, pebbleviews.Options{})); err != nil {
		t.Fatal(err)
	}
	if entries, err := os.ReadDir(filepath.Dir(filepath.Clean(held))); err != nil || len(entries) > 0 {
		t.Errorf("got %v (error %v), want nothing left", entries, err)
	}
}

func TestDeleteEmptiesFolderThatCannotBeRenamed(t *testing.T) {
	refusals := map[string]error{"mount point": syscall.EBUSY, "read-only parent": syscall.EROFS, "another's parent": syscall.EACCES}
	for name, refusal := range refusals {
		t.Run(name, func(t *testing.T) {
			disk := crashtest.NewDisk()
			s := open(t, "views", pebbleviews.Options{FS: disk})
			commit(t, view(t, s, "a"), set("k", "v"))
			if err := errors.Join(s.Close(), disk.MkdirAll("views/of-the-service", 0o700)); err != nil {
				t.Fatal(err)
			}
			fixed := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpRename && op.Path == "views" {
					return refusal
				}
				return nil
			}))

			for range 2 {
				if err := pebbleviews.Delete("views", pebbleviews.Options{FS: fixed}); err != nil {
					t.Fatal(err)
				}
			}

			afterCut := disk.CrashClone(vfs.CrashCloneCfg{})
			if names, err := afterCut.List("views"); err != nil || len(names) != 1 {
				t.Errorf("got %v (error %v), want only the marker", names, err)
			}
			s = open(t, "views", pebbleviews.Options{FS: afterCut})
			if got := viewtest.Dump(t, view(t, s, "a"), ""); got != "" {
				t.Errorf("after a power cut, the view holds %q", got)
			}
		})
	}
}
