package pebbleviews

// CachedBytes returns the size of the cached blocks.
func CachedBytes(s *Store) int64 { return s.impl.(*store).db.Metrics().BlockCache.Size }
