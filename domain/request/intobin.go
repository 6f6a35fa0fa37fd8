package request

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/precondition"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// intoBin returns the name of the guest's stay in the recycle bin, and how long its destroy must wait. A guest that is there
// already continues its stay, so that a new request doesn't start the wait over.
func (d *Desk) intoBin(ctx context.Context, by Caller, a Asked, seen op.Observed, undo time.Duration) (op.Nonce, time.Duration, error) {
	guest := op.Guest{Type: seen.Type, VMID: seen.VMID}
	switch {
	case !d.cfg.Bin:
		return "", 0, refused(reasonNoExecutor, "", "the policy puts this guest into the recycle bin (undo), which needs a service user (host.proxmox.user)")
	case a.Strict:
		return "", 0, refused(reasonMalformed, "strict", "the guest's configuration changes when it is put into the recycle bin: leave this out")
	}
	for _, n := range d.inBinOf(seen.VMID) {
		h, err := d.load(ctx, n)
		if err != nil {
			return "", 0, err
		}
		stay, err := d.loadStay(ctx, h)
		if err != nil {
			return "", 0, err
		}
		// The new request will replace this one, and with it what people have approved.
		if !by.mayWithdraw(h) && h.sameGuest(seen) && (stay.SetAside == nil || seen.Protection) && d.show(ctx, h).State == StateOpen {
			return "", 0, refused(reasonNotNow, "", "another request to destroy %s %d is open: only its requester, or a caller with the scope void, can replace it", guest.Type, guest.VMID)
		}
		if stay.SetAside != nil && seen.Protection && h.sameGuest(seen) {
			return h.Order.SetAside, max(a.In, stay.SetAside.At.Add(undo).Sub(d.cfg.Clock.Now())), nil
		}
	}
	if err := fitsBin(seen); err != nil {
		hint := ""
		if seen.Status == "running" {
			hint = ". With --shut-down, writ shuts it down first"
		}
		return "", 0, refused(reasonNotNow, "", "%s can't be put into the recycle bin: %v%s", nameOf(seen.Name, guest), err, hint)
	}
	later := time.Duration(0)
	if a.after != "" {
		later = a.stopBy.Sub(d.cfg.Clock.Now()) // it is only put there once it has been shut down
	}
	if by.Agent {
		later = max(later, firstApproval)
	}
	// The day isn't moved into working hours: people are notified a day before, and the policy says exactly how long it takes.
	return op.NonceOf(d.cfg.Draw()), max(a.In, undo+later), nil
}

// fitsBin returns why a guest can't be put into the recycle bin, and what to do.
func fitsBin(seen op.Observed) error {
	in := op.Intent{Class: op.GuestSetAside, Target: op.Target{Guest: &op.Guest{Type: seen.Type, VMID: seen.VMID}}}
	if why := precondition.AtAGlance(in, seen); len(why) > 0 {
		return errors.New(strings.Join(why, "; "))
	}
	return nil
}

// expectInBin returns what the document for a guest in the recycle bin expects. The marks change the configuration, so the
// digest of a container can't identify it. The mark in its notes does.
func expectInBin(x signedop.Expect, seen op.Observed, setAside op.Nonce) signedop.Expect {
	if seen.Type == op.LXC && x.WritID == "" {
		x.WritID = string(setAside)
	}
	x.Digest = ""
	return x
}

var (
	errGone = errors.New("there is no such guest any more")
	errKept = errors.New("people have removed its protection")
)

// setAside puts the guest into the recycle bin. After a crash, the next leader repeats it.
func (d *Desk) setAside(ctx context.Context, epoch uint64, h History) error {
	n := h.Made.Nonce
	if started, err := d.startedSinceMade(ctx, h); err != nil {
		d.postpone(h, "%s can't be put into the recycle bin yet: %v", h.name(), err)
		return nil
	} else if started != "" {
		return d.release(ctx, epoch, h, byBin, startedSince(h, started))
	}
	opID, node, err := d.putAside(ctx, h)
	switch {
	case errors.Is(err, errGone):
		return d.release(ctx, epoch, h, byBin, h.name()+" was destroyed outside writ")
	case errors.Is(err, errKept):
		return d.release(ctx, epoch, h, byHand, inUse(h))
	case err != nil:
		d.note(n, fmt.Sprintf("%s can't be put into the recycle bin yet: %v", h.name(), err))
		return nil
	}
	_, err = bin.Begin(ctx, d.cfg.Store, d.cfg.Clock, &op.SetAside{
		SetAside: h.Order.SetAside, OpID: opID, Guest: *h.Order.Target.Guest, Name: h.Order.Expect.Name, Node: node,
		Agent: d.cfg.Identity.Site.Agent, Instance: d.cfg.Identity.Instance, Epoch: epoch, At: d.cfg.Clock.Now().UTC(),
	})
	if err != nil {
		return unavailable("the record of the recycle bin can't be written: %v", err)
	}
	d.note(n, "")
	return nil
}

// putAside puts the guest into the recycle bin, unless it is there and protected. It returns the op that did so, perhaps before
// a crash, and the guest's node.
func (d *Desk) putAside(ctx context.Context, h History) (opID, node string, err error) {
	err = d.inTurn(ctx, h.Order.Target.Guest.VMID, func() (err error) {
		opID, node, err = d.mark(ctx, h)
		return err
	})
	return opID, node, err
}

func (d *Desk) mark(ctx context.Context, h History) (opID, node string, err error) {
	idle, cancel := context.WithTimeout(ctx, lookNowTime) // other requests wait for Tend
	defer cancel()
	seen, err := d.lookIdle(idle, h)
	var stay bin.Stay
	if err == nil {
		stay, err = d.loadStay(ctx, h)
	}
	switch {
	case err != nil:
	case !seen.Found:
		return "", "", errGone
	case !h.sameGuest(seen):
		err = errors.New("another guest has its VMID now: request it again")
	case h.marked(seen) && seen.Protection && stay.SetAside != nil:
		return stay.SetAside.OpID, seen.Node, nil
	case h.marked(seen) && seen.Protection:
		opID, err = d.setAsideBy(ctx, h)
		return opID, seen.Node, err
	case h.marked(seen) && stay.SetAside == nil: // the write that marked it also protected it, so people removed that
		return "", "", errKept
	default:
		if err = fitsBin(seen); err == nil && stay.SetAside != nil && !h.marked(seen) {
			// People kept it after its destroy had failed. Marked again, it would be there without a request.
			err = errors.New("it was kept: its notes no longer say that it is in the recycle bin")
		}
	}
	if err != nil {
		d.rest(h.Made.Nonce, lookAgain)
		return "", "", err
	}
	opID, err = d.recycle(ctx, h, op.GuestSetAside, seen, op.Params{Day: h.Order.NotBefore.UTC().Format(time.DateOnly)}, h.Made.AskedBy)
	return opID, seen.Node, err
}

// setAsideBy finds the op that has put a guest into the recycle bin.
func (d *Desk) setAsideBy(ctx context.Context, h History) (opID string, err error) {
	nonces, err := d.opsSince(ctx, h)
	for _, n := range nonces {
		o, err := d.loadOp(ctx, n)
		if err == nil && o.State == op.StateSucceeded && o.Started.Class == op.GuestSetAside && o.Started.Intent.Params.SetAside == string(h.Order.SetAside) {
			return o.OpID, nil
		}
	}
	return "", errors.Join(errors.New("the operation that marked it isn't settled yet"), err)
}

// recycle runs an op that puts the guest of a request into the recycle bin, or keeps it, and waits for its end. The digest binds
// the op to the configuration that the desk has just read.
func (d *Desk) recycle(ctx context.Context, h History, class op.Class, seen op.Observed, p op.Params, by string) (opID string, err error) {
	p.SetAside, p.Digest = string(h.Order.SetAside), seen.Digest
	target := op.Target{Node: seen.Node, Guest: h.Order.Target.Guest}
	a := d.cfg.Engine.RunSignedJob(ctx, job.Submission{
		Intent: op.Intent{Class: class, Target: target, Params: p}, SubmittedBy: by, Recycling: &h.Order,
	})
	if a.Outcome == job.InFlight {
		a = d.cfg.Engine.Wait(ctx, a.Nonce)
	}
	switch a.Outcome { //nolint:exhaustive // the others change nothing on record, or will soon
	case job.Succeeded:
		return a.OpID, nil
	case job.RefusedByGate, job.Failed:
		d.rest(h.Made.Nonce, binPause) // each try is recorded
	default:
		d.rest(h.Made.Nonce, lookAgain)
	}
	return "", errors.New(a.Detail)
}

// lookIdle is look while no op runs on the guest. An op that marks or unmarks a guest outlives its caller's timeout, and a crash
// of the leader. A second one would fail, because the first changes the guest's digest.
func (d *Desk) lookIdle(ctx context.Context, h History) (seen op.Observed, err error) {
	busy := d.cfg.Engine.WhileIdle(ctx, h.Order.Intent(), func() { seen, err = d.look(ctx, h) })
	return seen, cmp.Or(busy, err)
}

// look reads the guest, and whether its notes say that it is in the recycle bin.
func (d *Desk) look(ctx context.Context, h History) (op.Observed, error) {
	ctx, cancel := context.WithTimeout(ctx, lookNowTime)
	defer cancel()
	// Observe only requires valid parameters.
	return observe(ctx, d.cfg.Host, op.Intent{
		Class: op.GuestKeep, Target: h.Order.Target, Params: op.Params{SetAside: string(h.Order.SetAside), Digest: strings.Repeat("0", 40)},
	})
}

// marked reports whether the guest's notes say that it is in the recycle bin for this request.
func (h History) marked(seen op.Observed) bool {
	return seen.InBin != "" && strings.HasPrefix(string(h.Order.SetAside), seen.InBin)
}

// startedSinceMade returns a task that has started or replaced a guest before it was put into the recycle bin; empty if there is
// none. After an outage, that can be days, and the guest can be marked already.
func (d *Desk) startedSinceMade(ctx context.Context, h History) (string, error) {
	off, err := d.offSince(ctx, h)
	if err != nil || d.cfg.Clock.Now().Sub(off) < runningCheck { // it was just seen
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	return d.cfg.Host.Started(ctx, h.Order.Target, off)
}
