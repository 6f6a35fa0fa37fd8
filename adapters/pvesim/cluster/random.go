package cluster

import (
	"fmt"
	"math/rand/v2"
)

// This file generates the ids, addresses, secrets and list orders of a simulated cluster reproducibly from a seed.

// Random generates values from one seed.
type Random struct {
	*rand.Rand

	order *rand.Rand // separate, so that reading lists doesn't change later ids
	uids  *rand.Rand // separate, so that a seed has the same other ids in every release
}

// NewRandom returns a source.
func NewRandom(seed uint64) *Random {
	return &Random{
		Rand:  rand.New(rand.NewPCG(seed, 0x70766573696d)), //nolint:gosec // reproducible, nothing real is protected
		order: rand.New(rand.NewPCG(seed, 0x6f72646572)),   //nolint:gosec // as above
		uids:  rand.New(rand.NewPCG(seed, 0x756964)),       //nolint:gosec // as above
	}
}

// Key returns a signing key.
func (s *Random) Key() []byte {
	key := make([]byte, 32)
	for i := range key {
		key[i] = byte(s.Uint32() & 0xff)
	}
	return key
}

// UUID returns a version 4 UUID.
func (s *Random) UUID() string {
	a, b := s.Uint64(), s.Uint64()
	return fmt.Sprintf("%08x-%04x-4%03x-%04x-%012x", uint32(a>>32), uint16(a>>16), a&0xfff, 0x8000|b>>50, b&0xffffffffffff)
}

// UID returns the uid of a guest.
func (s *Random) UID() string {
	const alphabet = "abcdefghijklmnopqrstuvwxyz234567"
	uid := make([]byte, 20)
	for i := range uid {
		uid[i] = alphabet[s.uids.IntN(len(alphabet))]
	}
	return string(uid)
}

// MAC returns an address with Proxmox VE's default prefix.
func (s *Random) MAC() string {
	r := s.Uint32()
	return fmt.Sprintf("BC:24:11:%02X:%02X:%02X", byte(r>>16), byte(r>>8), byte(r))
}

// AnyOrder shuffles a list that Proxmox VE returns in random order.
func (s *Random) AnyOrder(list []string) {
	s.order.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}
