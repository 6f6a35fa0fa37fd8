package orders

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// VMIDs are reused, and a call can be late: its client sent it while it meant another guest under the same
// number. So every use of a number counts: a guest that the client destroyed, one that vanished, a creation that
// failed. While a call may mean another use than the guest that has the number now, no standing order lets it
// run: people are asked.

// warnAfter is how long people are warned that a number has changed hands.
const warnAfter = 24 * time.Hour

// An otherUse is the last use that a client had for a number, other than the guest that has it now.
type otherUse struct {
	until time.Time   // when it ended, at the latest
	why   op.Obstacle // shown to people
	meant bool        // the call may mean it
	// restored means that the client has destroyed the guest, and another user has restored it.
	restored bool
}

// otherUse finds the last other use of the number that a client names; nil if it had none.
//
// What matters is when that use ended. The client knows that only if its own op has destroyed the guest. All
// other uses count until the client began to make the next guest there.
func (d *Desk) otherUse(
	ctx context.Context, call opCall, current op.Nonce, guest client.Guest, m client.Meaning,
) (*otherUse, error) {
	s := useSearch{desk: d, call: call, guest: guest, meaning: m}
	if err := s.readRecord(ctx); err != nil {
		return nil, err
	}

	if err := s.findOwnUses(ctx, current); err != nil {
		return nil, err
	}
	if err := s.findGuestSeenEarlier(ctx); err != nil {
		return nil, err
	}

	if s.last == nil {
		return nil, nil //nolint:nilnil // there was no other use
	}
	if call.guest == nil && s.hasStoppedGuest(ctx) {
		return nil, nil //nolint:nilnil // it was allowed to stop this very guest, so it means its volumes
	}

	s.last.restored = s.restored
	s.last.meant = s.mayBeLate(d.cfg.Clock.Now()) || s.repeatsLateCall(ctx)
	return s.last, nil
}

// A useSearch looks through a client's record for the other uses of a guest's number.
type useSearch struct {
	desk    *Desk
	call    opCall
	guest   client.Guest // the one that has the number now
	meaning client.Meaning

	onNumber []*client.Order // the client's orders for guests with the number
	onTarget []*client.Order // its orders for the call's target, which can be a volume
	begun    time.Time       // when it began to make the newest guest
	before   time.Time       // when its previous use of the number began; zero if it had none

	last     *otherUse // the newest that was found so far
	restored bool
}

func (s *useSearch) readRecord(ctx context.Context) error {
	err := s.desk.cfg.Book.Read(ctx, s.call.by.Client, func(h *client.History) {
		s.onNumber = h.OrdersOn(op.Target{Guest: &op.Guest{Type: s.guest.Type, VMID: s.guest.VMID}})
		s.onTarget = h.OrdersOn(s.call.in.Target)
		s.begun, s.before = h.Begun(s.guest.VMID)
	})
	if err != nil {
		return unavailable("%v; nothing was done", err)
	}
	return nil
}

// What a client did with a number, in the words of the warning. Each format takes the number, and the time since.
const (
	useDestroyed = "destroyed another guest under number %d, or wanted to, %s ago, and may still mean that one"
	useRestored  = "restored a backup over number %d, or wanted to, %s ago, and may mean the guest from before"
	useTried     = "began to make a guest under number %d %s ago, and had used or tried the number before: " +
		"this call may belong to that earlier use"
	useSeen = "saw a guest under number %d before another program began to make this one, %s ago: it may mean the earlier guest"
)

// note remembers a use if it ended later than all others so far.
func (s *useSearch) note(use string, ended time.Time) {
	if s.last != nil && !ended.After(s.last.until) {
		return // before the formatting, because there can be a thousand older uses
	}

	did := fmt.Sprintf(use, s.guest.VMID, s.desk.ago(ended))
	s.last = &otherUse{until: ended, why: op.Because(careful + s.call.by.Client + " " + did)}
}

// findOwnUses notes the guests that the client's other orders were to take, and an earlier use that none of them has ended.
func (s *useSearch) findOwnUses(ctx context.Context, current op.Nonce) error {
	endIsUnknown := !s.before.IsZero()
	for _, o := range s.onNumber {
		takes := o.Intent.About().Takes
		endsUse := takes == class.TakesGuest || takes == class.TakesGuestByRestore
		if !endsUse || o.Nonce == current {
			continue
		}

		earlier, err := s.desk.progressOf(ctx, o)
		if err != nil {
			return unavailable("an earlier call can't be read: %v; nothing was done", err)
		}

		s.noteOrder(o, earlier)
		if !earlier.appliedAt.IsZero() && !o.At.Before(s.before) {
			endIsUnknown = false
		}
	}

	if endIsUnknown {
		s.note(useTried, s.begun)
	}
	return nil
}

// noteOrder notes an order to destroy or overwrite a guest, unless that is the present guest.
func (s *useSearch) noteOrder(o *client.Order, p progress) {
	// Tools can give a new guest the identity of the previous one. The two then count as different guests if the previous one is
	// known to be gone.
	applied := !p.appliedAt.IsZero()
	if !applied && !olderThanGuest(o, s.meaning) && o.Guest.Compare(s.guest) == op.MatchSame {
		return
	}

	if o.Intent.About().Takes == class.TakesGuestByRestore {
		s.note(useRestored, p.endedAt)
		return
	}

	s.note(useDestroyed, p.endedAt)
	if applied && p.appliedAt.After(s.begun) {
		s.restored = true
	}
}

// findGuestSeenEarlier notes a guest that the client was shown before another program began to make the present one.
func (s *useSearch) findGuestSeenEarlier(ctx context.Context) error {
	if s.meaning.Shown.IsZero() || s.call.by.Page { // people see which guest they click on
		return nil
	}

	made, err := s.desk.cfg.Book.LastBegun(ctx, s.guest.VMID)
	if err != nil {
		return unavailable("%v; nothing was done", err)
	}

	if made.After(s.meaning.Shown) {
		s.note(useSeen, made)
	}
	return nil
}

// hasStoppedGuest reports whether the client has stopped the present guest since the last other use.
func (s *useSearch) hasStoppedGuest(ctx context.Context) bool {
	return slices.ContainsFunc(s.onNumber, func(o *client.Order) bool {
		stops := o.Intent.Class == op.GuestStop || o.Intent.Class == op.GuestShutdown
		if !stops || o.Needless || !o.At.After(s.last.until) {
			return false
		}
		return o.Guest.Compare(s.guest) == op.MatchSame && host.Succeeded(s.desk.task(ctx, o).Exit)
	})
}

// mayBeLate reports whether a call that arrives at a time can belong to the last other use.
func (s *useSearch) mayBeLate(at time.Time) bool { return at.Sub(s.last.until) < gate.VMIDCooldown }

// repeatsLateCall reports whether the call repeats one that may have been late. A client that repeats its call for hours still
// means the guest of its first call.
func (s *useSearch) repeatsLateCall(ctx context.Context) bool {
	return slices.ContainsFunc(s.onTarget, func(o *client.Order) bool {
		if !s.call.matches(o) || !s.mayBeLate(o.At) {
			return false
		}

		predatesGuest := olderThanGuest(o, s.meaning) || o.At.Before(s.last.until)
		if s.call.guest != nil && predatesGuest {
			return false
		}
		return !host.Succeeded(s.desk.task(ctx, o).Exit)
	})
}

func (d *Desk) ago(t time.Time) time.Duration { return d.cfg.Clock.Now().Sub(t).Round(time.Second) }

// numberIn finds what can be a VMID in the name of a volume, such as vm-105-disk-0 or iso/user-data-105.iso.
var numberIn = regexp.MustCompile(`[0-9]+`)

// VolumeObstacle returns why a call to delete a volume may mean that of another guest, or of a kept one; no obstacle if it can't.
// Volumes are named after the numbers of their guests.
func (d *Desk) VolumeObstacle(ctx context.Context, name string, in op.Intent) (op.Obstacle, error) {
	return d.whyVolumeUnclear(ctx, name, in, d.KeepObstacle)
}

// A keepCheck returns why a guest's keep stops a call, or no obstacle.
type keepCheck func(ctx context.Context, seen op.Observed) (op.Obstacle, error)

func (d *Desk) whyVolumeUnclear(ctx context.Context, name string, in op.Intent, kept keepCheck) (op.Obstacle, error) {
	_, volume, _ := strings.Cut(in.Target.Volume, ":")
	for _, number := range numberIn.FindAllString(volume, -1) {
		vmid, err := strconv.Atoi(number)
		if err != nil || vmid < op.MinVMID || vmid > op.MaxVMID {
			continue
		}

		at, found, err := d.cfg.Host.FindGuest(ctx, vmid)
		if err == nil && !found {
			continue
		}

		var seen op.Observed
		if err == nil {
			seen, err = d.cfg.Host.ReadGuest(ctx, at)
		}
		if err != nil {
			return op.Obstacle{}, unavailable("guest %d can't be read: %v; nothing was done", vmid, err)
		}
		if why, err := kept(ctx, seen); why.Exists() || err != nil {
			return why, err
		}

		guest := client.GuestOf(seen)
		var m client.Meaning
		var used bool
		err = d.cfg.Book.Read(ctx, name, func(h *client.History) {
			m = h.Judge(guest, d.cfg.Clock.Now())
			used = h.Used(vmid)
		})
		if err != nil {
			return op.Obstacle{}, unavailable("%v; nothing was done", err)
		}
		if used && m.Verdict != client.Means {
			return op.Becausef("guest %d: %s", vmid, m.Why), nil
		}

		other, err := d.otherUse(ctx, opCall{by: Caller{Client: name}, in: in}, "", guest, m)
		if err != nil {
			return op.Obstacle{}, err
		}
		if other != nil && other.meant {
			return other.why, nil
		}
	}
	return op.Obstacle{}, nil
}
