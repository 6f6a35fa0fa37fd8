package orders

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

// isMismatch reports whether an attempt found another target than people had approved. A lock or a protection doesn't count: it
// changes the configuration's digest, but the approval fits again once it is gone.
func isMismatch(f *op.Failed) bool {
	if f.Kind != op.KindPrecondition || f.Evidence == nil {
		return false
	}
	why := op.DecodeObstacles(f.Evidence.Reasons)
	return why.Has(op.FieldExpect) && !why.Has(op.FieldLock, op.FieldProtection)
}

// outdates reports whether an earlier order is still approved, but can't run any more because its target has changed.
func (call opCall) outdates(before Task, now time.Time) bool {
	if !now.Before(before.approved) || call.obstacle != nil {
		return false
	}
	x := before.expected
	edited := x.Digest != "" && !call.seen.HasDigest(x.Digest)
	hasNewDisk := slices.ContainsFunc(call.seen.Volumes, func(disk string) bool { return !slices.Contains(x.Volumes, disk) })
	return before.mismatched || (call.guest != nil && (edited || hasNewDisk))
}

// A fitCheck is the last comparison of a waiting request with its target. It only saves reads of the host.
type fitCheck struct {
	digest string // of the guest's configuration
	at     time.Time
	done   chan struct{}
}

// fitCheckEvery is how often a request is compared with a guest whose configuration stays the same. A comparison can read every
// guest, and controllers repeat their calls every ten seconds.
const fitCheckEvery = 10 * time.Minute

// endOutdated ends the waiting requests that a call would join, if they can't fit their target again. If the host is slow, the call
// still joins: its task then ends with the reason, and the next call asks people again.
func (d *Desk) endOutdated(ctx context.Context, call opCall) {
	// A prune would list its storage once for each backup. A host-call on a node only expects its old values, and with other ones it is
	// another call.
	inPrune := call.by.Shared != nil && call.in.Class == op.BackupDelete
	onlyOldValues := call.in.About().CarriesCall && call.guest == nil && call.in.Target.Volume == ""
	if inPrune || onlyOldValues {
		return
	}

	var earlier []*client.Order
	if d.cfg.Book.Read(ctx, call.by.Client, func(h *client.History) { earlier = h.OrdersOn(call.in.Target) }) != nil {
		return // recording the call reports that
	}

	brief, cancel := context.WithTimeout(ctx, cmp.Or(d.cfg.Patience, soon))
	defer cancel()
	for _, o := range earlier {
		if !call.matches(o) {
			continue
		}
		if t := d.task(ctx, o); t.Phase == Waiting && t.recycledAt.IsZero() && call.repeats(t) {
			select {
			case <-d.checkFit(o.Nonce, call):
			case <-brief.Done():
			}
		}
	}
}

// checkFit starts to compare a request with its target, unless that is happening. The channel is closed at the end.
//
// It always checks the request's role, because a guest's digest shows neither its pool nor the policy.
func (d *Desk) checkFit(n op.Nonce, call opCall) <-chan struct{} {
	check := fitCheck{digest: call.seen.Digest, at: d.cfg.Clock.Now(), done: make(chan struct{})}
	d.mu.Lock()
	defer d.mu.Unlock()

	last, known := d.fitChecks[n]
	if known && last.isRunning() {
		return last.done
	}
	if d.serviceCtx.Err() != nil {
		return d.serviceCtx.Done()
	}

	isCompared := known && last.covers(check, call)
	if isCompared {
		check.at = last.at
	}
	if len(d.fitChecks) >= maxCached {
		clear(d.fitChecks)
	}
	d.fitChecks[n] = check

	d.active.Go(func() {
		defer close(check.done)
		err := d.cfg.Requests.EndIfForOtherRole(d.serviceCtx, n)
		if err == nil && !isCompared {
			err = d.cfg.Requests.EndIfOutdated(d.serviceCtx, n)
		}
		if err != nil { // the request stays, and the next call checks again
			d.mu.Lock()
			defer d.mu.Unlock()
			delete(d.fitChecks, n)
		}
	})
	return check.done
}

func (c fitCheck) isRunning() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// covers reports whether a comparison spares the next one. The digest changes with a guest's disks and snapshots, but not with
// a backup.
func (c fitCheck) covers(next fitCheck, call opCall) bool {
	sameGuest := c.digest != "" && c.digest == next.digest && call.in.Params.Archive == ""
	return sameGuest && next.at.Sub(c.at).Abs() < fitCheckEvery
}
