package request

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/op"
)

// A Wait is the state of a guest that waits, or has waited, for a request.
type Wait = keeper.Wait

// A Recycled is a guest in the recycle bin, or on its way in or out.
type Recycled struct {
	Request // its order, with a Wait

	Guest op.Guest
	Node  string // where it was last seen
	Name  string
	Size  int64            // of its disks, in bytes; 0: unknown
	Sizes map[string]int64 // the known sizes, by storage
	// Unmeasured has the storages that hold a disk of unknown size.
	Unmeasured map[string]bool
	Cause      string // the reason that the requester gave
	RemovedBy  string // see bin.Guest
}

// measure adds the size of all volumes that the request's plan takes away.
func (r *Recycled) measure() {
	r.Sizes, r.Unmeasured = make(map[string]int64), make(map[string]bool)
	known := true
	for _, item := range r.Plan.TakesAway {
		switch storage, _, _ := strings.Cut(item.Name, ":"); {
		case item.Kind != op.PlanVolume:
		case item.Size == nil:
			known = false
		default:
			if *item.Size == 0 { // a mount point without a limit
				known, r.Unmeasured[storage] = false, true
			}
			r.Size += *item.Size
			r.Sizes[storage] += *item.Size
		}
	}
	if !known {
		r.Size = 0
	}
}

// usesBinTimeout limits how long a page waits while the list of guests is being rebuilt.
const usesBinTimeout = time.Second

// UsesBin reports whether the policy puts guests into the recycle bin, or some are there.
func (rd *Reader) UsesBin(ctx context.Context) bool {
	if p, err := rd.policy(ctx); err == nil && p.Document().HasUndo() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, usesBinTimeout)
	defer cancel()
	streams, _ := rd.cfg.Views.Guests(ctx) // the page works without the recycle bin
	return slices.ContainsFunc(streams, func(stream string) bool {
		g, err := rd.guests.Load(ctx, stream)
		return err == nil && g.InBin()
	})
}

// UpdateAndListBin returns the guests in the recycle bin that the caller may see, the next to be destroyed first. On the leader, it
// first records what Reconcile would record soon: orders that their guests' streams lack, and destroys that have succeeded.
//
// It also counts the guests whose record is corrupt. They may be in the recycle bin, and may be any caller's.
func (d *Desk) UpdateAndListBin(ctx context.Context, by Caller) (all []Recycled, unreadable int, _ error) {
	if epoch, err := d.leaderEpoch(); err == nil {
		if err := d.initTermBriefly(ctx, epoch); err != nil { // after an upgrade, the streams lack the guests
			return nil, 0, err
		}
	}
	brief, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	_ = d.SettleRestore(brief) // status lists a failure
	return d.listBin(ctx, by, d.recordSuccess)
}

// ListBin is UpdateAndListBin without the update. It only reads the ledger.
func (rd *Reader) ListBin(ctx context.Context, by Caller) (all []Recycled, unreadable int, _ error) {
	return rd.listBin(ctx, by, func(_ context.Context, g bin.Guest) bin.Guest { return g })
}

// listBin lists the recycle bin. It first passes each guest that is being destroyed through update.
func (rd *Reader) listBin(
	ctx context.Context, by Caller, update func(context.Context, bin.Guest) bin.Guest,
) (all []Recycled, unreadable int, _ error) {
	streams, err := rd.cfg.Views.Guests(ctx)
	if err != nil {
		return nil, 0, unavailable("the guests that wait can't be listed yet: %v", err)
	}

	for _, stream := range streams {
		var h History
		g, err := bin.Load(ctx, rd.cfg.Store, stream)
		if err == nil && g.State == bin.StateDestroying {
			g = update(ctx, g)
		}
		if err == nil && g.InBin() {
			h, err = Load(ctx, rd.cfg.Store, g.Request)
		}
		switch {
		case isCorrupt(err):
			unreadable++
			continue
		case err != nil:
			return nil, 0, unavailable("the recycle bin can't be read: %v", err)
		case h.State == "" || !by.mayRead(h):
			continue
		}

		r := Recycled{
			Request: rd.showWith(ctx, h, &g), Guest: *g.Order.Target.Guest, Name: g.Order.Identity.Name, Cause: h.Order.Reason,
			RemovedBy: g.RemovedBy,
		}
		r.Node, r.Why = r.Wait.Node, r.Wait.Why
		if r.Status != nil && r.Status.IsHeld() {
			r.Why = cmp.Or(r.Why, r.Status.Why)
		}
		if risk := rd.guests.BackupRisk(ctx, g, h.Made.Plan); risk != "" {
			r.Why = strings.TrimPrefix(r.Why+"; "+risk, "; ")
		}
		r.measure()
		all = append(all, r)
	}

	slices.SortFunc(all, func(a, b Recycled) int {
		return cmp.Or(a.Wait.Day.Compare(b.Wait.Day), cmp.Compare(a.Guest.VMID, b.Guest.VMID))
	})
	return all, unreadable, nil
}

// KeepFirst rewords the obstacles of an op on a guest in the recycle bin. Its protection is writ's own, and people who removed
// that would keep the guest without knowing it.
func KeepFirst(obstacles op.Obstacles, t op.Target) op.Obstacles {
	i := obstacles.Index(op.FieldProtection)
	if i < 0 || t.Guest == nil {
		return obstacles
	}
	obstacles = slices.Clone(obstacles)
	obstacles[i] = op.Obstaclef("set_aside", "the guest is in the recycle bin: keep it first (writ keep --%s %d)",
		t.Guest.Type, t.Guest.VMID)
	return obstacles
}

// recordSuccess moves a guest on whose op has just succeeded. Callers that have seen that success expect the guest to be gone.
func (d *Desk) recordSuccess(ctx context.Context, g bin.Guest) bin.Guest {
	epoch, standby := d.leaderEpoch()
	if o, err := d.loadOp(ctx, g.Request); standby != nil || err != nil || o.State != op.StateSucceeded {
		return g
	}
	if now, err := d.keeper.Advance(ctx, epoch, g.Stream); err == nil {
		return now
	}
	return g
}
