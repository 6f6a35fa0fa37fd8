package outside

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

const (
	// missingFor is how many looks in a row a guest must be missing. A node may list a task late.
	missingFor = 3
	// maxLookups limits the calls for missing guests in one poll.
	maxLookups = 50
)

// listedGuest is a guest that was listed in the last poll.
type listedGuest struct {
	Guest

	first, last time.Time // when it was listed
	missedPolls int       // since then
	mayBeGone   bool      // a task since then would explain its absence: a migration or a failed restore
}

// compareGuests reports guests that are missing although no task shows why.
func (w *Watcher) compareGuests(ctx context.Context) error {
	list, err := w.cfg.Host.PresentGuests(ctx)
	if err != nil {
		return err
	}

	now := w.cfg.Clock.Now().UTC()
	for _, g := range list {
		before := w.guests[g.VMID]
		if before == nil || before.Type != g.Type {
			if g.Unfinished {
				continue // if that task fails, the host removes the guest again
			}
			before = &listedGuest{first: now}
			w.guests[g.VMID] = before
		}

		if g.Name == "" {
			g.Name = before.Name // the list omits names for some seconds
		}
		before.Guest = g
		before.last = now
		before.missedPolls = 0
		before.mayBeGone = false
	}

	lookups := 0
	for vmid, g := range w.guests {
		if g.last.Equal(now) {
			continue
		}
		if g.mayBeGone {
			delete(w.guests, vmid)
			continue
		}

		g.missedPolls++
		if g.missedPolls < missingFor || lookups == maxLookups {
			continue
		}

		lookups++
		taken, err := w.cfg.Host.IsVMIDTaken(ctx, vmid)
		if err != nil {
			return err
		}
		if !taken { // otherwise the token may not see it any more
			vanished := Task{Target: op.Target{Node: g.Node, Guest: &g.Guest.Guest}, Began: g.last, Ended: g.last}
			if err := w.report(ctx, vanished, g.Name); err != nil {
				return err
			}
		}
		delete(w.guests, vmid)
	}
	return nil
}
