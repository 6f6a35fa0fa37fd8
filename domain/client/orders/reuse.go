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
	// restored: the client has destroyed the guest, and another user has restored it.
	restored bool
}

// otherUse finds the last other use of the number that a client names; nil if it had none.
//
// What matters is when that use ended. The client knows that only if its own op has destroyed the guest. All
// other uses count until the client began to make the next guest there.
func (d *Desk) otherUse(
	ctx context.Context, call opCall, current op.Nonce, guest client.Guest, m client.Meaning,
) (*otherUse, error) {
	var all, calls []*client.Order
	var begun, before time.Time
	err := d.cfg.Book.Read(ctx, call.by.Client, func(h *client.History) {
		all = h.OrdersOn(op.Target{Guest: &op.Guest{Type: guest.Type, VMID: guest.VMID}})
		calls = h.OrdersOn(call.in.Target)
		begun, before = h.Begun(guest.VMID)
	})
	if err != nil {
		return nil, unavailable("%v; nothing was done", err)
	}
	var last *otherUse
	ended := func(at time.Time, format string, args ...any) {
		if last == nil || at.After(last.until) {
			last = &otherUse{until: at, why: op.Because("CAREFUL: " + call.by.Client + " " + fmt.Sprintf(format, args...))}
		}
	}
	restored := false
	known := before.IsZero() // how the use before the newest guest ended
	for _, o := range all {
		takes := o.Intent.About().Takes
		endsUse := takes == class.TakesGuest || takes == class.TakesGuestByRestore
		if !endsUse || o.Nonce == current {
			continue
		}
		earlier, err := d.progressOf(ctx, o)
		if err != nil {
			return nil, unavailable("an earlier call can't be read: %v; nothing was done", err)
		}
		applied := !earlier.appliedAt.IsZero()
		// Tools can give the next guest the identity of the last one. Then it is another one if the
		// last one is known to be gone.
		if !applied && !olderThanGuest(o, m) && o.Guest.Compare(guest) == op.MatchSame {
			continue
		}
		if applied {
			if takes == class.TakesGuest && earlier.appliedAt.After(begun) {
				restored = true
			}
			if !o.At.Before(before) {
				known = true
			}
		}
		if at := earlier.endedAt; last == nil || at.After(last.until) { // there can be a thousand older ones
			did := "destroyed another guest under number %d, or wanted to, %s ago, and may still mean that one"
			if takes == class.TakesGuestByRestore {
				did = "restored a backup over number %d, or wanted to, %s ago, and may mean the guest from before"
			}
			ended(at, did, guest.VMID, d.ago(at))
		}
	}
	if !known {
		ended(begun, "began to make a guest under number %d %s ago, and had used or tried the number before: "+
			"this call may belong to that earlier use",
			guest.VMID, d.ago(begun))
	}
	if !m.Shown.IsZero() && !call.by.Page { // people see which guest they click on
		made, err := d.cfg.Book.LastBegun(ctx, guest.VMID)
		if err != nil {
			return nil, unavailable("%v; nothing was done", err)
		}
		if made.After(m.Shown) {
			ended(made, "saw a guest under number %d before another program began to make this one, %s ago: "+
				"it may mean the earlier guest",
				guest.VMID, d.ago(made))
		}
	}
	if last == nil {
		return nil, nil //nolint:nilnil // there was no other use
	}
	last.restored = restored
	stopped := func(o *client.Order) bool {
		stops := o.Intent.Class == op.GuestStop || o.Intent.Class == op.GuestShutdown
		if !stops || o.Needless || !o.At.After(last.until) {
			return false
		}
		return o.Guest.Compare(guest) == op.MatchSame && host.Succeeded(d.task(ctx, o).Exit)
	}
	if call.guest == nil && slices.ContainsFunc(all, stopped) {
		return nil, nil //nolint:nilnil // it was allowed to stop this very guest, so it means its volumes
	}
	late := func(at time.Time) bool { return at.Sub(last.until) < gate.VMIDCooldown }
	// A client that repeats its call for hours still means the guest of its first call.
	beganLateCall := func(o *client.Order) bool {
		if !call.matches(o) || !late(o.At) {
			return false
		}
		predatesGuest := olderThanGuest(o, m) || o.At.Before(last.until)
		if call.guest != nil && predatesGuest {
			return false
		}
		return !host.Succeeded(d.task(ctx, o).Exit)
	}
	last.meant = late(d.cfg.Clock.Now()) || slices.ContainsFunc(calls, beganLateCall)
	return last, nil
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
