//go:build unix

package pebblestore_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
)

// Otherwise the service couldn't open the ledger after an administrator has used it.
func TestRootKeepsLedgerFilesOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change owners")
	}
	const owner = 65534
	ledger, backup := filepath.Join(t.TempDir(), "ledger"), filepath.Join(t.TempDir(), "backup")
	if err := pebblestore.Create(ledger, "3f9c2ab41d6e4a70", pebblestore.Options{}); err != nil {
		t.Fatal(err)
	}
	each := func(dir string, do func(path string, info fs.FileInfo) error) {
		t.Helper()
		if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := d.Info()
			if err != nil {
				return err
			}
			return do(path, info)
		}); err != nil {
			t.Fatal(err)
		}
	}
	each(ledger, func(path string, _ fs.FileInfo) error { return os.Lchown(path, owner, owner) })

	store, err := pebblestore.Open(ledger, pebblestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	event := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "x", Data: []byte("{}")}
	if _, err := store.Append(t.Context(), "x", eventstore.NoStream(), event); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Backup(t.Context(), backup); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{ledger, backup} {
		each(dir, func(path string, info fs.FileInfo) error {
			if s, ok := info.Sys().(*syscall.Stat_t); !ok || s.Uid != owner || s.Gid != owner {
				t.Errorf("%s belongs to %d:%d, want the ledger's owner, %d", path, s.Uid, s.Gid, owner)
			}
			return nil
		})
	}
}

// The service's user may be compromised.
func TestRootDoesNotChownLinkTargets(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change owners")
	}
	dir, roots := t.TempDir(), filepath.Join(t.TempDir(), "of-root")
	if err := errors.Join(os.WriteFile(roots, nil, 0o600),
		os.Symlink(roots, filepath.Join(dir, "link")), os.Lchown(dir, 65534, 65534)); err != nil {
		t.Fatal(err)
	}
	f, err := pebblestore.DiskFor(dir).OpenReadWrite(filepath.Join(dir, "link"), vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	_ = f.Close()
	info, err := os.Stat(roots)
	if err != nil {
		t.Fatal(err)
	}
	if s, ok := info.Sys().(*syscall.Stat_t); !ok || s.Uid != 0 {
		t.Errorf("the link's target belongs to %d now, want root", s.Uid)
	}
}
