package keeper

import (
	"cmp"
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
)

func targetOf(seen op.Observed) op.Target {
	return op.Target{Node: seen.Node, Guest: &op.Guest{Type: seen.Type, VMID: seen.VMID}}
}

// TermsOf returns what a policy demands of a guest in the recycle bin whose day is some time away.
func TermsOf(p *gate.Policy, doc signedop.Document, facts op.Facts, left time.Duration) bin.Terms {
	if doc.SetAside == "" || doc.AtOnce {
		return bin.Terms{}
	}
	undo := p.Undo(doc, facts)
	// A rule only counts if its waiting period has passed by the guest's day.
	stay, day := &op.SetAside{}, time.Time{}.Add(max(undo, left))
	return bin.Terms{UndoSeconds: int64((undo + time.Second - 1) / time.Second), BackupDemand: p.LacksBackup(day, doc, facts, stay)}
}

// read looks at the guest. That takes a few requests, however large the cluster is.
func (a *advance) read(ctx context.Context) (err error) {
	g := a.guest
	// Clear this before the read, so that a request for another read isn't lost.
	a.editGuestEntry(g.Stream, func(entry *guestEntry) { entry.readWanted = false })
	defer func() {
		if err != nil {
			a.editGuestEntry(g.Stream, func(entry *guestEntry) { entry.readWanted = entry.readWanted || a.look.Wanted })
			err = refusal.Unavailable("can't look at %s: %v", g.Name(), err)
		}
	}()

	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	before := a.looks
	a.beginRead()
	seen := &bin.Seen{At: a.looks.present.Began.UTC()} // the next check for starts begins there, so no answer may be older
	ctx = a.cfg.Host.ReadOnce(host.WithLook(ctx, a.looks.present))
	if seen.Observed, err = a.readGuest(ctx); err != nil {
		return err
	}
	a.looks.noteGuest(seen.Observed, before)

	decides := g.State.Active() && g.State != bin.StateLeaving && !a.look.AwaitsStop
	if seen.Found && decides {
		if err := a.checkStarts(ctx, seen); err != nil {
			return err
		}
		if err := a.readFacts(ctx, seen); err != nil {
			return err
		}
	}

	if err := a.checkStorages(ctx, seen); err != nil {
		return err
	}
	a.findStartObstacles(ctx, seen.Observed)

	a.look.Guest, a.look.Survey = seen, nil
	a.editGuestEntry(g.Stream, func(entry *guestEntry) {
		entry.seenAt = seen.At
		entry.node = seen.Node
		entry.otherMarks = g.HasOtherMarks(seen.Observed)
		entry.historyLost = seen.HistoryLost != ""
		if seen.NodeOff != "" && g.State != bin.StateStranded {
			entry.readWanted = true // after the pause
		}
	})
	return nil
}

// readFacts adds what policies need to know about the guest: all facts when its wait begins and on its day, and its pool in between.
func (a *advance) readFacts(ctx context.Context, seen *bin.Seen) (err error) {
	g := a.guest
	// The wait of an unprotected guest in the recycle bin doesn't begin with this look: the guest is marked and read again, or it is kept.
	begins := g.State == bin.StateEntering && (seen.Protection || !g.InBin())
	if g.Order.Target.Guest == nil || (!begins && g.State != bin.StateWaiting && g.State != bin.StateDue) {
		return nil
	}

	ctx = a.withLook(ctx)
	if begins || (g.InBin() && g.State == bin.StateDue) {
		if seen.Facts, err = a.cfg.Host.Facts(ctx, targetOf(seen.Observed)); err != nil {
			return err
		}
	}
	return a.readRow(ctx, seen)
}

func (a *advance) readGuest(ctx context.Context) (seen op.Observed, err error) {
	g := a.guest
	target := g.Order.Target
	if target.Guest == nil {
		return host.ReadOwner(ctx, a.cfg.Host, target.Owner())
	}
	target.Node = cmp.Or(g.Check.Node, target.Node)
	strandedInBin := g.State == bin.StateStranded && !g.MarkedAt.IsZero()
	marksAreSettled := g.State == bin.StateWaiting || g.State == bin.StateDue || strandedInBin
	canBeMarked := g.Order.SetAside != "" && !a.look.AwaitsStop
	if !canBeMarked || marksAreSettled {
		return a.cfg.Host.ReadGuest(ctx, target)
	}
	// An op that marks or unmarks the guest outlives its caller's timeout, and a crash of the leader.
	idle, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	busy := a.cfg.Engine.WhileIdle(idle, op.Intent{Target: target}, func() { seen, err = a.cfg.Host.ReadGuest(idle, target) })
	if busy != nil || err != nil {
		return seen, cmp.Or(busy, err)
	}
	return seen, a.findMarkOps(ctx, seen)
}

// obstacles returns what would stop the guest's next op, as far as its configuration and status show that.
func (r *reading) obstacles(seen op.Observed) op.Obstacles {
	g := r.guest
	switch {
	case g.Order.Target.Guest == nil:
		return nil
	case g.State == bin.StateLeaving || g.State == bin.StateKept:
		return host.QuickObstacles(op.Intent{Class: op.GuestKeep, Target: g.Order.Target}, seen)
	case g.InBin() && g.State != bin.StateDue:
		seen.Protection = seen.Protection && !g.HasLostMarks(seen)
		return host.QuickObstacles(MarkIntent(g.Order.Target), seen)
	}
	seen.Protection = seen.Protection && !g.InBin() // which writ itself lifts
	why := host.QuickObstacles(r.order.Document().Intent(), seen)
	if !seen.Quorate || !seen.NodeOnline {
		why = append(why, op.Obstaclef("node", "%s is not online, or has no quorum", seen.Node))
	}
	return why
}

// survey looks at the order's target as the engine will.
func (a *advance) survey(ctx context.Context) error {
	seen, obstacles, err := a.request.Survey(a.withLook(ctx), hostTimeout)
	if err != nil {
		return refusal.Unavailable("its day has come, but %s can't be read: %v", a.guest.Name(), err)
	}
	survey := &bin.Seen{Observed: seen, Obstacles: obstacles, UsersAhead: len(seen.UserVMIDs) > 0}
	for _, vmid := range seen.UserVMIDs {
		user, err := a.Load(ctx, bin.GuestStream(vmid))
		if err != nil {
			return err
		}
		requested := a.guest.Order.MadeAt
		wasWaiting := user.OrderedAt.Before(requested) && (user.InBin() || user.At.After(requested))
		survey.UsersAhead = survey.UsersAhead && wasWaiting
		survey.UserKept = survey.UserKept || user.State == bin.StateLeaving || user.State == bin.StateKept
	}
	if err := a.checkSurveyedDisks(ctx, survey); err != nil {
		return refusal.Unavailable("its day has come, but the disks of %s can't be checked: %v", a.guest.Name(), err)
	}
	a.look.Survey = survey
	return nil
}

// missingFiles returns what a kept guest has lost in the recycle bin. Protection doesn't stop deletions on its storages, and the
// tool that removed it deletes its cloud-init files.
func (a *advance) missingFiles(ctx context.Context) []string {
	if a.look.Guest == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	missing, _ := a.cfg.Host.MissingFiles(ctx, targetOf(a.look.Guest.Observed)) // the guest is kept all the same
	return journal.FitLines(missing)
}

// ReadGuestBriefly reads the guest that has the VMID of a target now, for a person who is waiting.
func (k *Keeper) ReadGuestBriefly(ctx context.Context, t op.Target) (op.Observed, error) {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	return k.cfg.Host.ReadGuest(ctx, t)
}

// lookAtKept looks at a kept guest or volume that has no marks. It returns what it has seen of a guest. That is also kept while the
// host is away, so [bin.Next] doesn't depend on this look.
func (a *advance) lookAtKept(ctx context.Context) (guest op.Observed, isGone bool) {
	if a.guest.Order.Target.Guest == nil {
		seen, _, err := a.request.Survey(ctx, shortHostTimeout)
		return op.Observed{}, err == nil && !seen.Found && seen.NodeOnline
	}
	seen, err := a.ReadGuestBriefly(ctx, a.guest.Order.Target)
	return seen, err == nil && !seen.Found
}
