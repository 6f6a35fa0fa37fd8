package status

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// OnGuest returns the operations on a guest that are in flight, or have ended since a time.
func (o *Ops) OnGuest(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	return o.nonces(ctx, Query{VMID: vmid}, func(listed Op) bool { return listed.Last.InFlight() || !listed.Since.Before(since) })
}

// InState returns the operations on a guest that began since a time, and are in a state.
func (o *Ops) InState(ctx context.Context, state op.State, vmid int, since time.Time) ([]op.Nonce, error) {
	return o.nonces(ctx, Query{VMID: vmid, From: since}, func(listed Op) bool { return listed.Last == state })
}

func (o *Ops) nonces(ctx context.Context, q Query, wanted func(Op) bool) (nonces []op.Nonce, err error) {
	if lag := o.view.Lag(); !lag.CaughtUp {
		return nil, cmp.Or(lag.Behind(), errors.New("the list of operations is being updated"))
	}
	q.Limit = MaxLimit
	for {
		page, err := o.List(ctx, q)
		if err != nil {
			return nil, err
		}
		for _, listed := range page.Ops {
			if wanted(listed) {
				nonces = append(nonces, listed.Nonce)
			}
		}
		q.After = page.Next
		if q.After == nil {
			return nonces, nil
		}
	}
}
