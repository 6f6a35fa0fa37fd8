package audit

import "hash/maphash"

// seenNames holds which ops have ended or are damaged, and which tasks are on record, until the end of the audit. It
// keeps a 64-bit hash of each name, with a random seed, so that collisions can't be prepared. With ten million names, the
// chance of one is 3 in a million. It causes a false finding that the next run doesn't repeat, and never hides one.
type seenNames struct {
	seed           maphash.Seed
	ended, damaged hashSet
	tasks          hashSet
}

func newSeenNames() *seenNames {
	return &seenNames{maphash.MakeSeed(), hashSet{}, hashSet{}, hashSet{}}
}

func (s *seenNames) key(name string) uint64 { return maphash.String(s.seed, name) }

type hashSet map[uint64]struct{}

// add returns false if the set already has the hash.
func (s hashSet) add(hash uint64) bool {
	if s.has(hash) {
		return false
	}
	s[hash] = struct{}{}
	return true
}

func (s hashSet) has(hash uint64) bool {
	_, there := s[hash]
	return there
}
