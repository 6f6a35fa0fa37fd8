package pebbleviews_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebbleviews"
)

func TestVerifyFindsDamagedTable(t *testing.T) {
	disk := vfs.NewMem()
	s := open(t, "views", pebbleviews.Options{FS: disk})
	for i := range 500 {
		commit(t, view(t, s, "a"), set(fmt.Sprint("key-", i), strings.Repeat(fmt.Sprint(i), 100)))
	}
	if err := errors.Join(s.Reopen(), s.Verify(t.Context())); err != nil { // opening writes a table
		t.Fatal(err)
	}

	names, err := disk.List("views/db")
	if err != nil {
		t.Fatal(err)
	}
	table := "views/db/" + names[slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, ".sst") })]

	for quarter := range 4 {
		flip(t, disk, table, quarter)
		if err := s.Verify(t.Context()); !errors.Is(err, pebbleviews.ErrDamaged) {
			t.Errorf("quarter %d: got %v, want ErrDamaged", quarter, err)
		}
		flip(t, disk, table, quarter)
	}
}
