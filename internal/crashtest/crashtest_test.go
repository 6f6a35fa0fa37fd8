//go:build slow || long

package crashtest_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/internal/crashtest"
)

// A deadlock shows as the test's timeout.
func TestCrashDuringAnyCallDoesNotDeadlock(t *testing.T) {
	calls := map[string]func(vfs.FS) error{
		"Lock": func(disk vfs.FS) error {
			lock, err := disk.Lock("file")
			if err != nil {
				return err
			}
			return lock.Close()
		},
		"Link": func(disk vfs.FS) error {
			err := disk.Link("file", "link")
			return errors.Join(err, disk.Remove("link"))
		},
		"ReuseForWrite": func(disk vfs.FS) error {
			file, err := disk.ReuseForWrite("file", "file", vfs.WriteCategoryUnspecified)
			if err != nil {
				return err
			}
			return file.Close()
		},
	}

	const rounds = 20_000
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			disk := crashtest.NewDisk()
			if _, err := disk.Create("file", vfs.WriteCategoryUnspecified); err != nil {
				t.Fatal(err)
			}

			var crashes sync.WaitGroup
			defer crashes.Wait()
			crashes.Go(func() {
				for range rounds {
					disk.CrashClone(vfs.CrashCloneCfg{})
				}
			})

			for range rounds {
				if err := call(disk); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
