package pebblestore

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestBlocksStayWithinTheirCacheUntilWritesBegin(t *testing.T) {
	const blocks, table = 1 << 20, 4 << 20
	const most = blocks + blocks/8 // each of pebble's shards can exceed its share by a block
	disk := vfs.NewMem()
	open := func() *pebble.DB {
		db, err := openWithinCache("db", &pebble.Options{
			FS: disk, CacheSize: blocks + 2*table, MemTableSize: table, EventListener: &pebble.EventListener{},
			DisableAutomaticCompactions: true, // they would drop the blocks of replaced tables
		})
		if err != nil {
			t.Fatal(err)
		}
		return db
	}
	write := func(db *pebble.DB, keys uint32) {
		for i := range keys {
			if err := db.Set(binary.BigEndian.AppendUint32(nil, i), make([]byte, 4096), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}
		if err := db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	cachedAfterScan := func(db *pebble.DB) int64 {
		it, err := db.NewIter(nil)
		if err != nil {
			t.Fatal(err)
		}
		for ok := it.First(); ok; {
			ok = it.Next()
		}
		if err := errors.Join(it.Error(), it.Close()); err != nil {
			t.Fatal(err)
		}
		return db.Metrics().BlockCache.Size
	}

	db := open()
	write(db, 1000)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = open()
	if got := cachedAfterScan(db); got > most {
		t.Errorf("got %d bytes of blocks before any write, want at most %d", got, most)
	}
	write(db, 1)
	if got := cachedAfterScan(db); got <= most {
		t.Errorf("got %d bytes of blocks after the first table, want the reserved memory back", got)
	}

	// The next opening replays a long log, which lets the tables grow.
	write(db, 4000)
	for i := range uint32(800) {
		if err := db.Set(binary.BigEndian.AppendUint32([]byte("log"), i), make([]byte, 4096), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db = open()
	defer db.Close()
	if got := cachedAfterScan(db); got < blocks/2 || got > most {
		t.Errorf("got %d bytes of blocks after a long log, want about %d", got, blocks)
	}
}
