package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/host"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/ledger"
	"github.com/writ-pve/writ/domain/op"
)

// readStay reads what the ledger says about an op's guest.
func (e *Engine) readStay(ctx context.Context, c job.ReadStay) (r job.StayRead) {
	doc := c.Document
	g, err := e.loadGuest(ctx, c.Owner, doc.Target)
	if err != nil || c.Marking {
		return job.StayRead{Wait: &g, Err: err}
	}
	failed := func(err error) job.StayRead {
		return job.StayRead{Record: r.Record, Err: errors.New(ledger.Redacted(doc.Nonce, err))}
	}
	if r.Keeps, err = g.KeepsAfter(ctx, e.cfg.Store, doc); err != nil {
		return failed(err)
	}
	if g.State.Active() && g.Request != doc.Nonce && bin.CanBeBarred(doc) && g.NeedsCare(e.cfg.Clock.Now()) {
		r.Other = new(g)
		if r.Started, err = e.startedSinceCheck(ctx, g); err != nil {
			return failed(err)
		}
	}
	if doc.Target.Guest == nil {
		if g, err = bin.Load(ctx, e.cfg.Store, bin.StreamOf(doc.Target)); err != nil {
			return failed(err)
		}
		own, err := g.KeepsAfter(ctx, e.cfg.Store, doc)
		if err != nil {
			return failed(err)
		}
		r.Keeps = append(own[:len(own):len(own)], r.Keeps...)
	}
	waits := doc.SetAside != ""
	if waits {
		stay, err := bin.LoadStay(ctx, e.cfg.Store, doc.SetAside)
		if err != nil || stay.SetAside == nil {
			return job.StayRead{Err: err} // the gate refuses a guest that was never put into the recycle bin
		}
		r.Record = stay.SetAside
	} else if waits, err = e.cfg.Waits(ctx, doc.Nonce); err != nil {
		// The ledger decides this, not the caller: people can also submit the document of a request as a writ.
		return failed(err)
	}
	if doc.Target.Guest == nil && (waits || len(r.Keeps) > 0 || r.Other != nil) {
		if r.Owner, err = e.cfg.ReadOwner(ctx, c.Owner); err != nil {
			return failed(err)
		}
	}
	if waits {
		if r.Wait, r.Err = &g, e.checkReleased(ctx, g, doc.Nonce, r.Owner); r.Err != nil {
			return failed(r.Err)
		}
	}
	return r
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

// startedSinceCheck returns a task that has started a guest that waits; empty if the host shows none.
func (e *Engine) startedSinceCheck(ctx context.Context, g bin.Guest) (string, error) {
	if g.Check.OffAt.IsZero() || g.State == bin.StateLeaving || e.cfg.Started == nil {
		return "", nil
	}
	task, err := e.cfg.Started(ctx, op.Target{Node: g.Check.Node, Guest: g.Order.Target.Guest}, g.Check.OffAt)
	if errors.Is(err, host.ErrTasksMissing) {
		return "", nil // that strands the guest, and doesn't keep it
	}
	return task, err
}

// checkReleased returns why an op that has waited must not run now.
func (e *Engine) checkReleased(ctx context.Context, g bin.Guest, n op.Nonce, owner op.Observed) error {
	switch {
	case !g.HasReleased(n, e.cfg.Clock.Now()):
		return fmt.Errorf("the guest was not checked and released for this order (its state is %s): approve its request, which runs the op on its day", g.State)
	case e.cfg.Started == nil:
		return errors.New("this service has no recycle bin")
	}
	at := op.Target{Node: g.Check.Node, Guest: g.Order.Target.Guest}
	if owner.Found {
		at.Guest = &op.Guest{Type: owner.Type, VMID: owner.VMID}
	}
	if at.Guest != nil && at.Node != "" {
		switch task, err := e.cfg.Started(ctx, at, g.Check.OffAt); {
		case err != nil:
			return err
		case task != "":
			return fmt.Errorf("the guest was started or replaced since %s (%s)", g.Check.OffAt.UTC().Format(time.RFC3339), task)
		}
	}
	// A clock that was set forward would bring the guest's day forward. This stops all launches if it disagrees with the host's.
	return e.detector.CheckClock(ctx)
}

// WhileKeeping calls do while no op has a target, or a volume of that guest. Otherwise it returns the reason. Unlike WhileIdle,
// it doesn't wait for fences.
func (e *Engine) WhileKeeping(ctx context.Context, t op.Target, do func()) (busy error) {
	err := e.WhileIdle(ctx, op.Intent{Target: t}, func() {
		if t.Guest == nil {
			do()
			return
		}
		// Ops on volumes don't take the guest's lock. They lock their volume and then check this count, and this does the
		// reverse. So at least one of the two sees the other.
		e.countKeeping(t.Guest.VMID, 1)
		defer e.countKeeping(t.Guest.VMID, -1)
		for _, key := range e.targets.Busy() {
			if volume, ok := strings.CutPrefix(key, op.VolumeKey); ok && e.ownerOf(volume) == t.Guest.VMID {
				busy = fmt.Errorf("an op is at work on its volume %s", volume)
				return
			}
		}
		do()
	})
	return errors.Join(err, busy)
}

func (e *Engine) ownerOf(volume string) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return cmp.Or(e.owners[volume], op.Target{Volume: volume}.Owner())
}

func (e *Engine) countKeeping(vmid, n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.keeping[vmid] += n; e.keeping[vmid] == 0 {
		delete(e.keeping, vmid)
	}
}
