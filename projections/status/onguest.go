package status

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// OnGuest returns the operations on a guest that are in flight, or have ended since a time.
func (o *Ops) OnGuest(ctx context.Context, vmid int, since time.Time) (nonces []op.Nonce, err error) {
	if lag := o.view.Lag(); !lag.CaughtUp {
		return nil, cmp.Or(lag.Behind(), errors.New("the list of operations is being updated"))
	}
	q := Query{VMID: vmid, Limit: MaxLimit}
	for {
		page, err := o.List(ctx, q)
		if err != nil {
			return nil, err
		}
		for _, listed := range page.Ops {
			if listed.Last.InFlight() || !listed.Since.Before(since) {
				nonces = append(nonces, listed.Nonce)
			}
		}
		q.After = page.Next
		if q.After == nil {
			return nonces, nil
		}
	}
}
