package pebblestore_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/slowtest"
)

// Opening reads the whole manifest.
func TestManifestStaysSmall(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	const most = 64 << 10 // without rewriting, it has 114 KiB here
	disk := vfs.NewMem()
	s := create(t, "ledger", pebblestore.Options{FS: disk, MemTableBytes: 64 << 10})
	expected := eventstore.NoStream()
	for n := range 3000 {
		if _, err := s.Append(t.Context(), "s", expected, proposal("t", n, 1, 8<<10)...); err != nil {
			t.Fatal(err)
		}
		expected = eventstore.At(eventstore.Revision(n))
	}
	names, err := disk.List("ledger")
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	for _, name := range names {
		if !strings.HasPrefix(name, "MANIFEST-") {
			continue
		}
		seen++
		info, err := disk.Stat(disk.PathJoin("ledger", name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() > most {
			t.Errorf("%s has %d bytes, want at most %d", name, info.Size(), most)
		}
	}
	if seen == 0 {
		t.Errorf("no manifest among %v", names)
	}
}
