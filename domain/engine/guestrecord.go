package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/internal/targetlock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// readGuestRecord reads what the ledger says about an op's guest.
func (e *Engine) readGuestRecord(ctx context.Context, c job.ReadGuestRecord) job.GuestRecordRead {
	if c.Document.Class == op.StorageWipe {
		r, err := e.readBeforeWipe(ctx, c.Document)
		if err != nil {
			return job.GuestRecordRead{Err: errors.New(journal.Redacted(c.Document.Nonce, err))}
		}
		return r
	}

	g, err := e.loadGuest(ctx, c.Owner, c.Document.Target)
	if err != nil || c.Marking {
		return job.GuestRecordRead{Wait: &g, Err: err}
	}

	var r job.GuestRecordRead
	if err := e.readStreams(ctx, c, g, &r); err != nil {
		return job.GuestRecordRead{Record: r.Record, Err: errors.New(journal.Redacted(c.Document.Nonce, err))}
	}
	return r
}

// readStreams fills in r from the stream of an op's guest and, if the target is a volume, from the volume's stream.
func (e *Engine) readStreams(ctx context.Context, c job.ReadGuestRecord, owner bin.Guest, r *job.GuestRecordRead) error {
	doc := c.Document
	if doc.SetAside != "" {
		stay, err := bin.LoadStay(ctx, e.cfg.Store, doc.SetAside)
		r.Record = stay.SetAside
		if err != nil || r.Record == nil {
			return err // the gate refuses a guest that was never put into the recycle bin
		}
	}

	waits, err := e.waitsForItsDay(ctx, doc)
	if err != nil {
		return err
	}
	if err := e.readDelayedPlan(ctx, doc, r); err != nil {
		return err
	}

	streams := targetStreams{owner: owner, waits: waits}
	if doc.Target.Guest == nil {
		if err := e.readVolumeAndOwner(ctx, c, &streams, r); err != nil {
			return err
		}
	}

	if err := e.readKeepsAndHolds(ctx, doc, streams, r); err != nil {
		return err
	}

	if !waits {
		return nil
	}
	return e.readOwnWait(ctx, doc, streams.own(), r)
}

// targetStreams holds the streams of an op's target.
type targetStreams struct {
	owner  bin.Guest  // the guest that is the target, or that owns it
	volume *bin.Guest // nil if the target is a guest
	waits  bool       // the op waits for its day in the target's own stream
}

// own returns the stream of the target itself.
func (s targetStreams) own() bin.Guest {
	if s.volume == nil {
		return s.owner
	}
	return *s.volume
}

func (s targetStreams) all() []bin.Guest {
	if s.volume == nil {
		return []bin.Guest{s.owner}
	}
	return []bin.Guest{s.owner, *s.volume}
}

// waitsForItsDay reports whether an op may only run after a wait.
func (e *Engine) waitsForItsDay(ctx context.Context, doc signedop.Document) (bool, error) {
	if doc.SetAside != "" {
		return true, nil
	}
	// The ledger decides this, not the caller: people can also submit the document of a request as a writ.
	return e.requests.Waits(ctx, doc.Nonce)
}

// readDelayedPlan adds whether the op's request was made for a later time, and what its plan showed as unread.
func (e *Engine) readDelayedPlan(ctx context.Context, doc signedop.Document, r *job.GuestRecordRead) error {
	if doc.StandingOrder != "" {
		return nil
	}

	plan, delayed, err := e.requests.DelayedPlan(ctx, doc.Nonce)
	if err != nil {
		return err
	}
	r.Delayed = delayed
	r.Shown = plan.UnreadGuests()
	return nil
}

// readVolumeAndOwner adds a volume's stream to s. If the op waits or either stream has events, it also reads the
// volume's owner from the host.
func (e *Engine) readVolumeAndOwner(ctx context.Context, c job.ReadGuestRecord, s *targetStreams, r *job.GuestRecordRead) error {
	volume, err := bin.Load(ctx, e.cfg.Store, bin.StreamOf(c.Document.Target))
	if err != nil {
		return err
	}
	s.volume = &volume

	if s.waits || s.owner.Events > 0 || volume.Events > 0 {
		r.Owner, err = host.ReadOwner(ctx, e.guests, c.Owner)
	}
	return err
}

// readKeepsAndHolds adds the keeps and the holds that can stop an op.
func (e *Engine) readKeepsAndHolds(ctx context.Context, doc signedop.Document, s targetStreams, r *job.GuestRecordRead) error {
	streams := s.all()
	for _, g := range streams {
		if err := e.readKeeps(ctx, doc, g, r); err != nil {
			return err
		}
	}

	// A waiting volume doesn't strand its owner if people have also approved the owner's day.
	if !s.waits || doc.StandingOrder != "" {
		volumes, err := bin.WaitingVolumes(ctx, e.cfg.Store, doc.Intent(), doc.Expect.Volumes)
		if err != nil {
			return err
		}
		streams = append(streams, volumes...)
	}

	var err error
	r.Holds, err = e.holdsAgainst(ctx, doc, streams)
	return err
}

// readOwnWait adds the op's wait and the disks that were listed for it. It fails unless the wait has released the op.
func (e *Engine) readOwnWait(ctx context.Context, doc signedop.Document, own bin.Guest, r *job.GuestRecordRead) error {
	r.Wait = &own
	if g := doc.Target.Guest; g != nil && own.Began != nil {
		disks, err := bin.LoadDisks(ctx, e.cfg.Store, g.VMID, own.Began.Since)
		if err != nil {
			return err
		}
		r.Disks = disks
	}

	return e.checkReleased(ctx, own, doc.Nonce, r.Owner)
}

// readKeeps adds the keeps in a stream that can bar an order, and the signs of one that isn't on record yet.
func (e *Engine) readKeeps(ctx context.Context, doc signedop.Document, g bin.Guest, r *job.GuestRecordRead) error {
	keeps, err := e.keepsAgainst(ctx, doc, g, r.Owner)
	if err != nil {
		return err
	}
	r.Keeps = append(r.Keeps, keeps...)

	waitsForAnother := g.IsHeld() && g.Request != doc.Nonce
	if !waitsForAnother || !bin.CanBeBarred(doc) {
		return nil
	}

	wanted, err := e.isWanted(ctx, g, r.Owner)
	r.Others = append(r.Others, job.OtherWait{Guest: g, Wanted: wanted})
	return err
}

// keepsAgainst returns the keeps in a stream that bar an order if they are about its guest.
func (e *Engine) keepsAgainst(ctx context.Context, doc signedop.Document, g bin.Guest, owner op.Observed) ([]bin.Keep, error) {
	keeps, err := g.KeepsAfter(ctx, e.cfg.Store, doc)
	if err != nil || g.Order.Target.Guest == nil { // standing orders only list guests
		return keeps, err
	}
	return e.withoutLifted(ctx, keeps, doc, owner)
}

// loadGuest reads a guest's stream, unless a keep is about to be recorded there.
func (e *Engine) loadGuest(ctx context.Context, vmid int, t op.Target) (bin.Guest, error) {
	e.mu.Lock()
	if t.Owner() != vmid {
		e.owners[t.Volume] = vmid
	}
	keeping := e.keeping[vmid] > 0
	e.mu.Unlock()

	if keeping {
		return bin.Guest{}, errors.New("it is being kept")
	}
	return bin.Load(ctx, e.cfg.Store, bin.GuestStream(vmid))
}

// isWanted reports whether people have voided the order of a guest that waits, or have started the guest.
func (e *Engine) isWanted(ctx context.Context, g bin.Guest, owner op.Observed) (bool, error) {
	o, err := journal.LoadOp(ctx, e.cfg.Store, e.cfg.Store.LedgerID(), g.Request)
	switch {
	case err != nil:
		return false, errors.New(journal.Redacted(g.Request, err))
	case bin.VoidedByKeep(&o) || !g.NeedsCare(e.cfg.Clock.Now()): // then its request has ended long ago
		return bin.VoidedByKeep(&o), nil
	}

	task, err := e.findStartTask(ctx, g, owner)
	if errors.Is(err, host.ErrTasksMissing) {
		return false, nil // that strands the guest, and doesn't keep it
	}
	return task != "", err
}

// findStartTask returns a task that has started a guest that waits, or the owner of a volume, since its last check.
func (e *Engine) findStartTask(ctx context.Context, g bin.Guest, owner op.Observed) (string, error) {
	at := op.Target{Node: cmp.Or(g.Check.Node, owner.Node, g.Order.Target.Node), Guest: g.Order.Target.Guest}
	if at.Guest == nil && owner.Found {
		at.Guest = &op.Guest{Type: owner.Type, VMID: owner.VMID}
	}
	if at.Guest == nil {
		return "", nil
	}

	since := cmp.Or(g.Check.OffAt, g.Order.MadeAt)
	if g.Began != nil {
		since = g.Check.SearchFrom(g.Began.Since, e.MaxClockSkew())
	}
	return e.guests.Started(ctx, at, g.StartsSince(since, e.MaxClockSkew()))
}

// checkReleased returns why an op that has waited must not run now.
func (e *Engine) checkReleased(ctx context.Context, g bin.Guest, n op.Nonce, owner op.Observed) error {
	if !g.HasReleased(n, e.cfg.Clock.Now()) {
		return fmt.Errorf("the guest was not checked and released for this request (its state is %s): "+
			"approve its request, which runs the op on its day", g.State)
	}

	switch task, err := e.findStartTask(ctx, g, owner); {
	case err != nil:
		return err
	case task != "":
		return fmt.Errorf("the guest was started or replaced since %s (%s)", g.Check.OffAt.UTC().Format(time.RFC3339), task)
	}

	// A clock that was set forward would bring the guest's day forward. This stops all launches if it disagrees with the host's.
	return e.detector.CheckClock(ctx)
}

// WhileKeeping calls do while no op has a target or a volume of that guest, and no wipe is about to launch. Otherwise it returns
// the reason. Unlike WhileIdle, it doesn't wait for fences. Nor does it wait for an op that takes nothing from its volume, or that is
// still queued behind other guests' ops. do must only need the ledger, because nothing limits how many run at a time.
func (e *Engine) WhileKeeping(ctx context.Context, t op.Target, do func()) (busy error) {
	err := e.whileLocked(ctx, op.Intent{Target: t}, targetlock.Keeping, targetlock.Unlimited, func() {
		// Wipes and ops on volumes don't take the guest's lock. They make themselves known and then check this count, and this
		// does the reverse. So at least one of the two sees the other.
		e.countKeeping(t.Owner(), 1)
		defer e.countKeeping(t.Owner(), -1)

		busy = e.checkWipes(ctx)
		if busy != nil {
			return
		}
		for _, key := range e.targets.AtRisk() {
			if volume, ok := strings.CutPrefix(key, op.VolumeKey); ok && t.Guest != nil && e.ownerOf(volume) == t.Guest.VMID {
				busy = fmt.Errorf("an op is at work on its volume %s", volume)
				return
			}
		}

		do()
	})
	return errors.Join(err, busy)
}

// isHarmless reports whether an op on a volume takes nothing from the volume's guest, whenever it acts.
func isHarmless(in op.Intent) bool { return in.Class == op.BackupProtect || in.About().Reconciled }

func (e *Engine) ownerOf(volume string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return cmp.Or(e.owners[volume], op.Target{Volume: volume}.Owner())
}

func (e *Engine) countKeeping(vmid, n int) {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.keeping[vmid] += n
	if e.keeping[vmid] == 0 {
		delete(e.keeping, vmid)
	}
}
