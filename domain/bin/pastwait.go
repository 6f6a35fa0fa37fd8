package bin

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// WaitOf returns the guest's state after the last event of the wait to which a request belongs. It returns the zero Guest if the
// guest never waited for that request. An earlier wait is folded alone, so it lacks the keeps from before it.
func (g Guest) WaitOf(ctx context.Context, from journal.Ledger, request op.Nonce, madeAt time.Time) (Guest, error) {
	switch {
	case g.hadOrder(request):
		return g, nil
	case g.State == StateNone || !madeAt.Before(g.OrderedAt):
		return Guest{}, nil
	}

	first, err := g.waitBefore(ctx, from, request)
	if err != nil {
		return Guest{}, err
	}

	wait := New(g.Stream)
	wait.Events = first
	for rec, err := range from.ReadStream(ctx, eventstore.StreamID(g.Stream), eventstore.Revision(first)) { // Load has checked the chain
		if err != nil {
			return Guest{}, err
		}
		// A request never follows a newer one as the guest's order.
		if rec.Type == TypeOrdered && (wait.hadOrder(request) || wait.Order.MadeAt.After(madeAt)) {
			break
		}

		e, err := Decode(rec.Type, rec.Data)
		if err == nil {
			wait, err = wait.Apply(e)
		}
		if err != nil {
			return Guest{}, err
		}
	}

	if !wait.hadOrder(request) {
		return Guest{}, nil
	}
	return wait, nil
}

func (g Guest) hadOrder(n op.Nonce) bool { return g.Request == n || slices.Contains(g.Replaced, n) }

// waitBefore returns the revision of a WaitOrdered shortly before a request was made, or 0. It bisects the stream, because a CI
// system can use one VMID a thousand times.
func (g Guest) waitBefore(ctx context.Context, from journal.Ledger, request op.Nonce) (uint64, error) {
	const near = 16 // events, which are faster to fold than to search
	if g.Events <= near {
		return 0, nil
	}

	made, _, err := positionOf(ctx, from, op.RequestPrefix+string(request), 0)
	if err != nil {
		return 0, err
	}

	low, high := uint64(0), g.Events
	for high-low > near {
		end := high
		high = (low + end) / 2 // unless a wait began in the upper half before the request
		for rec, err := range from.ReadStream(ctx, eventstore.StreamID(g.Stream), eventstore.Revision(high)) {
			if err != nil {
				return 0, err
			}
			if rec.Position > made || uint64(rec.Revision) >= end {
				break
			}
			if rec.Type == TypeOrdered {
				low, high = uint64(rec.Revision), end
				break
			}
		}
	}
	return low, nil
}
