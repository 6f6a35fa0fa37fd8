package request

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/gate"
)

// A new policy can make the approvals of a request enough, or too few. The request's stream has no event for that, so these
// functions count the approvals again by the policies on record.

// enoughUnder reports whether a request's approvals are enough by a recorded policy. It returns an error if this version rejects
// that policy.
func (h History) enoughUnder(loaded gate.Loaded, at time.Time) (bool, error) {
	p, err := gate.Compile(loaded.Policy, loaded.Serial)
	if err != nil {
		return false, err
	}
	count, err := h.count(at, p)
	return count.Enough, err
}

// approvedSince returns when the approvals of a guest's order reached the quorum; zero if they are too few now. That is the
// time of the last approval, or of a later policy, or of a key's start. It ignores changes that are too old to move the guest's day.
func (rd *Reader) approvedSince(ctx context.Context, h History, g bin.Guest, p *gate.Policy, now time.Time) (time.Time, error) {
	if len(h.Approvals) == 0 {
		return time.Time{}, nil
	}
	if count, err := h.count(now, p); err != nil || !count.Enough {
		return time.Time{}, err
	}

	last := h.Approvals[len(h.Approvals)-1]
	isLate := func(at time.Time) bool { return at.After(last.At) && g.DayIfApproved(at).After(g.Day) }
	if p.Serial() == h.Approvals[0].PolicySerial {
		return last.At, nil
	}

	for serial, until := p.Serial(), now; serial > 0 && isLate(until); serial-- {
		loaded, err := engine.LoadPolicy(ctx, rd.cfg.Store, serial)
		if err != nil {
			return time.Time{}, err
		}
		for _, at := range append([]time.Time{until}, keyStarts(loaded, until)...) {
			if enough, _ := h.enoughUnder(loaded, at.Add(-time.Nanosecond)); !enough && isLate(at) { // if unknown, people get more time
				return at, nil
			}
		}
		until = loaded.At
	}
	return last.At, nil
}

// keyStarts returns when keys became valid while a policy was in force, the latest first.
func keyStarts(loaded gate.Loaded, until time.Time) (starts []time.Time) {
	for _, person := range loaded.Policy.People {
		for _, key := range person.Keys {
			if at, err := time.Parse(time.RFC3339, key.NotBefore); err == nil && at.After(loaded.At) && at.Before(until) {
				starts = append(starts, at)
			}
		}
	}
	slices.SortFunc(starts, func(a, b time.Time) int { return b.Compare(a) })
	return starts
}

// mayHaveBeenSubmitted reports whether an expired request's approvals were enough under any policy since the first one was given.
// A leader may then have submitted its op.
func (d *Desk) mayHaveBeenSubmitted(ctx context.Context, h History) (bool, error) {
	if len(h.Approvals) == 0 {
		return h.isStanding(), nil
	}

	p, err := d.policy(ctx)
	if err != nil {
		return false, err
	}

	times := []time.Time{h.Order.ExpiresAt.Add(-time.Second)} // keys start and expire
	for _, a := range h.Approvals {
		times = append(times, a.At)
	}

	for serial := p.Serial(); serial >= max(1, min(p.Serial(), h.Approvals[0].PolicySerial)); serial-- {
		loaded, err := engine.LoadPolicy(ctx, d.cfg.Store, serial)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(times, func(at time.Time) bool {
			enough, err := h.enoughUnder(loaded, at)
			return enough || err != nil // if unknown, the void does no harm
		}) {
			return true, nil
		}
	}
	return false, nil
}
