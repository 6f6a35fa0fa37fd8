package projections

import (
	"context"
	"hash/maphash"
)

// filterBits is the size of a building's filter: half a MiB. With 400,000 keys, three in a hundred reads of a missing key still
// reach the store. Each view has one, and larger ones would make the garbage collector run more often.
const filterBits = 1 << 22

// A building reads a view for its runner. While the runner builds the view from nothing, it knows every key
// that the view has ever had. So it answers most reads of missing keys itself, such as for each new op.
// Those would be most of the store's reads, and take longer as the view grows.
type building struct {
	view Getter
	// complete: written has all keys of the view. Only the runner commits, and after a commit with an unknown
	// outcome it starts with a new building.
	complete bool
	written  []uint64 // a Bloom filter; nil before the first commit
	seed     maphash.Seed
}

func newBuilding(view Getter, from checkpoint) *building {
	return &building{view: view, complete: from.Position == nil, seed: maphash.MakeSeed()}
}

// Get implements Getter.
func (b *building) Get(ctx context.Context, key string) ([]byte, bool, error) {
	if b.neverHad(key) {
		return nil, false, nil
	}
	return b.view.Get(ctx, key)
}

// committed notes the keys of a commit. Once the view has caught up, it frees the filter.
func (b *building) committed(changes Batch, caughtUp bool) {
	if caughtUp {
		b.complete, b.written = false, nil
	}
	if !b.complete {
		return
	}
	if b.written == nil {
		b.written = make([]uint64, filterBits/64)
	}
	for _, e := range changes.Set {
		for _, bit := range b.bitsOf(e.Key) {
			b.written[bit/64] |= 1 << (bit % 64)
		}
	}
}

func (b *building) neverHad(key string) bool { return b.complete && !b.mayHave(key) }

func (b *building) mayHave(key string) bool {
	if b.written == nil {
		return false
	}
	for _, bit := range b.bitsOf(key) {
		if b.written[bit/64]&(1<<(bit%64)) == 0 {
			return false
		}
	}
	return true
}

func (b *building) bitsOf(key string) [2]uint64 {
	hash := maphash.String(b.seed, key)
	return [2]uint64{hash % filterBits, (hash >> 32) % filterBits}
}
