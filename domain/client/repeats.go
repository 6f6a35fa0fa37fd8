package client

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// Matches reports whether the order does the same to the same target as a call, whatever its options. The guest is nil if the call
// is about none.
func (o *Order) Matches(in op.Intent, guest *Guest) bool {
	a, b := in, o.Intent
	switch {
	case a.Class != b.Class, a.Target.Key() != b.Target.Key():
		return false
	case a.Params.Snapshot != b.Params.Snapshot, a.Params.Archive != b.Params.Archive:
		return false
	case a.About().CarriesCall && !a.Params.Equal(b.Params): // people approve one exact call
		return false
	case guest == nil:
		return o.Guest == nil && a.Target.Equal(b.Target)
	}
	return o.Guest != nil && o.Guest.Compare(*guest) >= op.MatchPerhapsSame
}

// Repeats returns a client's later orders that match one of its orders, oldest first.
//
// It waits while this book decides on a call of the client. So after a void, a repeat is either listed here, or has seen the void.
func (b *Book) Repeats(ctx context.Context, client string, n op.Nonce) (repeats []op.Nonce, _ error) {
	err := b.Read(ctx, client, func(h *History) {
		first := h.Order(n)
		if first == nil {
			return
		}

		for _, o := range h.OrdersOn(first.Intent.Target) {
			if o.Nonce == n {
				break
			}
			if !o.Needless && first.Matches(o.Intent, o.Guest) {
				repeats = append(repeats, o.Nonce)
			}
		}
	})

	slices.Reverse(repeats)
	return repeats, err
}
