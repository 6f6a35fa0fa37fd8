package status

import (
	"cmp"
	"context"
	"errors"
	"strconv"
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

// Attempted returns the operations on a guest, its volumes or its backups that began since a time, and can still take effect. It covers
// every event on record, or fails. No index has the ops on volumes, so it scans all rows of that time.
func (o *Ops) Attempted(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	// Those in flight count, because an op can go back and forth between the two while a caller reads other lists.
	return o.nonces(ctx, Query{States: append(InFlight(), FailedClean), From: since, Current: true},
		func(listed Op) bool { return listed.Target.Owner() == vmid })
}

// Unsuccessful returns the operations on the guests with a name or VMID that began since a time, and haven't succeeded. It covers every
// event on record, or fails.
func (o *Ops) Unsuccessful(ctx context.Context, guest string, since time.Time) ([]op.Nonce, error) {
	q := Query{Name: guest, From: since, Current: true}
	if vmid, err := strconv.Atoi(guest); err == nil && vmid > 0 {
		q.VMID, q.Name = vmid, ""
	}
	return o.nonces(ctx, q, func(listed Op) bool { return listed.Last != op.StateSucceeded })
}

func (o *Ops) nonces(ctx context.Context, q Query, wanted func(Op) bool) (nonces []op.Nonce, err error) {
	if lag := o.view.Lag(); !lag.CaughtUp && !q.Current {
		return nil, cmp.Or(lag.Behind(), errors.New("the list of operations is being updated"))
	}

	read := o.listStored
	if q.Current {
		read = o.listCurrent
	}

	q.Limit = MaxLimit
	for {
		page, err := read(ctx, q)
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
