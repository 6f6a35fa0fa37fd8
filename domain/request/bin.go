package request

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A request to destroy a guest under a rule with undo puts the guest into the recycle bin at once. That needs no approval,
// because it only marks a stopped guest, and one click reverts it. People approve the destroy meanwhile.
//
// The request stays open on record for as long as the guest is there, even after its document has expired or its op has
// failed. So the open requests are the list of the recycle bin, and no guest is forgotten there.

const (
	// binPause is the pause after a failed look at a guest in the recycle bin.
	binPause = 10 * time.Minute
	// fenceRests is how long a guest stays protected after the request to destroy it got lost. The host starts accepted
	// requests sooner, even if a clock is set in between.
	fenceRests = 15 * time.Minute
)

// noBin is why guests stay in the recycle bin after host.proxmox.user was removed.
const noBin = "the recycle bin needs a service user (host.proxmox.user), which this service no longer has"

// The names under which the desk voids nonces because of the recycle bin. See byGate.
const (
	byBin   = "(recycle bin)"
	byHand  = "(protection removed)" // by people, so writ leaves the protection to them
	byNewer = "(newer request)"
)

// inBin reports whether the guest is put into the recycle bin first.
func (h History) inBin() bool { return h.Order.SetAside != "" }

// name returns the guest's name, for people.
func (h History) name() string { return nameOf(h.Order.Expect.Name, *h.Order.Target.Guest) }

func nameOf(name string, g op.Guest) string {
	return cmp.Or(name, fmt.Sprintf("%s %d", g.Type, g.VMID))
}

// sameGuest reports whether a guest is the one that the document is for. Only what never changes counts: a guest that was
// renamed, or whose notes were edited, is still in the recycle bin.
func (h History) sameGuest(seen op.Observed) bool {
	if id := h.Order.Expect.WritID; id != "" && seen.WritID == id {
		return true // a container, whose name can change
	}
	now, err := signedop.IdentityOf(seen)
	expected, expectErr := h.Order.IdentityExpected()
	return err != nil || expectErr != nil || now.Same(expected)
}

// tendBin is tend for a request whose guest is in the recycle bin, or is on its way there.
func (d *Desk) tendBin(ctx context.Context, epoch uint64, h History) error {
	n := h.Made.Nonce
	o, end, err := d.judge(ctx, epoch, h)
	if err != nil {
		return err
	}
	d.remember(n, func(p *place) { p.doubtful = false }) // its op was checked
	newer := d.newerInBin(n)
	switch {
	case o.State == op.StateSucceeded, o.State == op.StateFailed && newer:
		return d.end(ctx, n, end)
	case o.State == op.StateFailed:
		return d.endIfGone(ctx, h, &o, end)
	case o.State.InFlight():
		d.doubt(n) // it ends soon
		return nil
	case newer && rests(&o, d.cfg.Clock.Now()):
		return nil
	case newer && o.State != op.StateVoided:
		return d.void(ctx, n, byNewer, "a newer request for this guest replaces it") // the next Tend ends the request
	case newer && d.continued(n):
		return d.end(ctx, n, end)
	case newer, o.State == op.StateVoided && (isPerson(o.Voided.VoidedBy) || slices.Contains([]string{byBin, byHand, byStop}, o.Voided.VoidedBy)):
		if d.resting(n) { // each failed try is recorded, and a backup locks the guest for hours
			return nil
		}
		return d.takeOut(ctx, epoch, h, &o, o.Voided.VoidedBy, o.Voided.Reason)
	}
	if !d.cfg.Bin {
		d.note(n, noBin)
		return nil
	}
	if _, err := d.takes(); err != nil {
		return nil //nolint:nilerr // the clock may be wrong, or the ledger an old copy: then nothing is marked or recorded
	}
	stay, err := d.loadStay(ctx, h)
	if err != nil {
		return err
	}
	now := d.cfg.Clock.Now()
	over := end != nil && !interrupted(&o) || !now.Before(h.Order.ExpiresAt)
	switch {
	case stay.SetAside == nil && over:
		return d.release(ctx, epoch, h, byBin, "it was never put into the recycle bin")
	case stay.SetAside == nil && h.isUnapproved():
		if now.Sub(h.Made.At) >= firstApproval {
			return d.release(ctx, epoch, h, byBin, notApproved)
		}
		return nil
	case d.resting(n):
		return nil
	case stay.SetAside == nil:
		if awaits, err := d.awaitsStop(ctx, h); awaits || err != nil {
			d.note(n, waitsForStop)
			return err
		}
		return d.setAside(ctx, epoch, h)
	case d.runningOrGone(ctx, h), now.Sub(stay.OffAt) >= offCheck,
		stay.OffAt.Before(h.Made.At): // people may have kept the guest while the request was being made
		if still, err := d.stillWaits(ctx, epoch, h, stay); !still || err != nil {
			return err
		}
	}
	d.expectBackup(ctx, h, stay)
	if over {
		if o.State == op.StateFailedClean && o.Running != nil && now.Sub(o.Since) < offCheck {
			d.rest(n, offCheck)
			_, _, err := d.putAside(ctx, h) // it may have lost its protection
			return err
		}
		return nil
	}
	_, err = d.submit(ctx, epoch, h)
	return err
}

// endIfGone ends a request whose destroy has failed halfway, or was settled by people, once the guest is gone or lost its
// protection. Until then, the guest stays in the recycle bin.
func (d *Desk) endIfGone(ctx context.Context, h History, o *op.Op, end Event) error {
	n := h.Made.Nonce
	if d.resting(n) {
		return nil
	}
	d.rest(n, binPause)
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	seen, err := observe(ctx, d.cfg.Host, h.Order.Intent())
	switch {
	case err != nil:
		return unavailable("can't check whether %s still exists: %v", h.name(), err)
	case !seen.Found || !h.sameGuest(seen):
		return d.end(ctx, n, end)
	case seen.Protection:
		d.rest(n, offCheck)
		return nil
	case d.cfg.Clock.Now().Sub(o.Since) < offCheck && d.cfg.Bin:
		_, _, err := d.putAside(ctx, h)
		return err
	case d.cfg.Bin: // people have removed the protection
		if err := d.unmark(ctx, h, byHand); err != nil {
			return unavailable("%s is kept, but still marked: %v", h.name(), err)
		}
	}
	return d.end(ctx, n, end)
}

// isPerson reports whether a caller voided a nonce, not the service.
func isPerson(voidedBy string) bool { return !strings.HasPrefix(voidedBy, "(") }

// rests reports whether a lost request to destroy the guest may still arrive. Only the guest's protection stops it.
func rests(o *op.Op, now time.Time) bool {
	return o.Fenced != nil && now.Before(o.Fenced.At.Add(fenceRests))
}

// dayHasCome reports whether a guest in the recycle bin may be destroyed now. The gate checks that, too, but records each
// refusal, and Tend would cause one every two seconds.
func (d *Desk) dayHasCome(ctx context.Context, epoch uint64, h History) (bool, error) {
	n := h.Made.Nonce
	switch {
	case !d.cfg.Bin:
		return false, unavailable("%s", noBin)
	case d.cfg.Clock.Now().Before(d.remembered(n).backup.again):
		return false, nil
	}
	stay, err := d.loadStay(ctx, h)
	if err != nil || stay.SetAside == nil { // Tend puts it there first
		return false, err
	}
	p, err := d.policy(ctx)
	if err != nil {
		return false, err
	}
	facts, err := d.cfg.Host.Facts(ctx, h.Order.Target)
	if err != nil {
		return false, awayOr(err)
	}
	if day := stay.SetAside.At.Add(p.Undo(h.Order, facts)); d.cfg.Clock.Now().Before(day) {
		d.later(n, day)
		d.note(n, "")
		return false, nil
	}
	if err := d.cfg.Frozen(ctx); err != nil {
		return false, unavailable("its day has come, but nothing is destroyed unattended: %v", err)
	}
	still, err := d.stillWaits(ctx, epoch, h, stay)
	if !still || err != nil {
		d.later(n, d.cfg.Clock.Now().Add(obstaclePause))
		return false, err
	}
	d.note(n, "")
	return d.backedUp(ctx, h, p, facts, stay), nil
}

// inBinOf returns the open requests that put a guest into the recycle bin.
func (d *Desk) inBinOf(vmid int) []op.Nonce {
	return d.openWith(func(p *place) bool { return p.vmid == vmid })
}

// continued reports whether another open request continues the guest's stay in the recycle bin. Concurrent requests each begin
// one, and the marks of the first must go before the guest gets those of the second.
func (d *Desk) continued(n op.Nonce) bool {
	own := d.remembered(n)
	return own.vmid != 0 && slices.ContainsFunc(d.inBinOf(own.vmid), func(other op.Nonce) bool {
		return other != n && d.remembered(other).stay == own.stay
	})
}

// newerInBin reports whether a guest in the recycle bin was requested again.
func (d *Desk) newerInBin(n op.Nonce) bool {
	own := d.remembered(n)
	return own.vmid != 0 && slices.ContainsFunc(d.inBinOf(own.vmid), func(other op.Nonce) bool {
		return cmp.Or(d.remembered(other).madeAt.Compare(own.madeAt), cmp.Compare(other, n)) > 0
	})
}
