package pebblestore

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// openWithinCache opens the database, and keeps its blocks within Options.CacheBytes from the start.
//
// Pebble's cache includes the memory for two tables, which start tiny. Until they have grown, blocks would take
// their place. A rebuild of the views would fill it with blocks that it reads only once, and the garbage collector
// would then run far more often. So that memory is reserved until the first table is full.
func openWithinCache(dir string, p *pebble.Options) (*pebble.DB, error) {
	cache := pebble.NewCache(p.CacheSize)
	defer cache.Unref() // the database has its own reference
	p.Cache = cache

	var release atomic.Value // a func(), once Open has created the first log
	p.EventListener.WALCreated = func(pebble.WALCreateInfo) {
		if release, reserved := release.Load().(func()); reserved {
			release()
		}
	}
	db, err := pebble.Open(dir, p)
	if err == nil {
		// After a long log, the tables have grown already. Reserving their memory twice would leave none for blocks.
		tables := db.Metrics().MemTable
		release.Store(sync.OnceFunc(cache.Reserve(max(0, 2*int(p.MemTableSize)-int(tables.Size+tables.ZombieSize)))))
	}
	return db, err
}
