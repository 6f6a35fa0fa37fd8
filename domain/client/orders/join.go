package orders

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// This file decides whether a call joins an earlier order, is rejected, or starts a new order.

// findOrRecordOrder returns the order that a call joins, or records a new one. It also copies the precedent into the call.
func (d *Desk) findOrRecordOrder(ctx context.Context, call *opCall) (Task, client.Meaning, error) {
	var meaning client.Meaning
	var earlier precedent
	var decided decision
	snapshotAt, err := d.lastSnapshot(ctx, *call)
	if err != nil {
		return Task{}, meaning, err
	}
	if snapshotAt.IsZero() { // a rotation needs no read
		if call.doubt, err = d.doubtAbout(ctx, *call); err != nil {
			return Task{}, meaning, err
		}
	}

	// Record calls this again if another event was appended first. Only the last result counts.
	err = d.cfg.Book.Record(ctx, call.by.Client, func(h *client.History) (client.Event, error) {
		now := d.cfg.Clock.Now()
		meaning = call.meaningIn(h, now)
		if meaning.Verdict == client.Wrong && !snapshotAt.IsZero() {
			meaning.Verdict = client.Unproven // that is enough for its rotation, but for no other standing order
		}
		earlier = d.findPrecedent(ctx, *call, h, meaning, now)
		decided = d.decide(*call, h, meaning, earlier.open, now)
		return decided.event, nil
	})
	if err != nil {
		return Task{}, meaning, unavailable("the call can't be put on record: %v; nothing was done", err)
	}
	if decided.rejection != nil {
		return Task{}, meaning, decided.rejection
	}

	call.refusal, call.askedAt, call.declined = earlier.refusal, earlier.askedAt, earlier.declined
	if ordered, isNew := decided.event.(*client.Ordered); isNew {
		return d.taskOfNewOrder(ctx, ordered), meaning, nil
	}
	return earlier.open, meaning, nil
}

// meaningIn returns whether the client means the guest that has the VMID now.
func (call opCall) meaningIn(h *client.History, now time.Time) client.Meaning {
	if call.guest == nil {
		return client.Meaning{Verdict: client.Means}
	}
	m := h.Judge(*call.guest, now)
	if m.Verdict == client.Wrong && call.by.Page {
		m.Verdict = client.Unproven // people see which guest they click on, so the approvers decide
	}
	return m
}

// A precedent is what a client's earlier orders mean for a call with the same intent.
type precedent struct {
	open     Task        // that the call can join; zero if there is none
	refusal  op.Obstacle // see opCall
	askedAt  time.Time   // see opCall
	declined bool        // see opCall
}

// findPrecedent searches the client's orders, newest first. It stops at the first one for the same call that has reached
// people or a standing order, because all older ones had ended by then.
func (d *Desk) findPrecedent(ctx context.Context, call opCall, h *client.History, m client.Meaning, now time.Time) precedent {
	p := precedent{declined: d.wasDeclined(ctx, call, h, m, now) || d.followsDeclinedStop(ctx, call, h, m, now)}
	overtaken := false // a different call has reached people or a standing order since
	for _, o := range h.OrdersOn(call.in.Target) {
		if !call.matches(o) || o.Needless != call.needless {
			continue
		}

		before := d.task(ctx, o)
		switch {
		case before.isForEarlierGuest(m), before.isForEarlierRun(call.seen, now):
			return p
		case call.repeatsDestroyOfKept(before):
			// The keep decides, however that order has ended. It may only have asked for the guest's number.
			p.refusal = refusalByKeep(call.kept, now)
			return p
		case call.isBarredByKeep(before, now), call.held.stops(before):
			return p // approvals from before the keep or the wait don't count, so people are asked again
		case call.outdates(before, now):
			p.askedAt, overtaken = now, true // people are asked again, whatever standing orders there are
			if call.repeats(before) {
				return p
			}
			continue
		case before.outdated && now.Sub(before.EndAt) < rememberRefusal:
			// People were deciding, so the standing orders that they knew don't take over. An older decline still counts.
			p.askedAt, overtaken = journal.Later(p.askedAt, before.askedAt), true
			continue
		case call.by.Page && d.isAbandoned(before, now):
			continue // people look for their click at the top of the list of tasks
		case !call.repeats(before):
			overtaken = overtaken || !before.untried
			if before.isWithPeople(now) {
				// Changing a call's options must not bypass the approvers through a standing order that they already knew.
				p.askedAt = journal.Later(p.askedAt, before.askedAt)
			}
			continue
		case before.untried:
			before.Phase = Preparing // the call retries this order instead of recording a new one
			p.offer(before)
			continue
		}

		if before.isWithPeople(now) {
			p.refusal = call.refusalAfter(before, now)
			p.askedAt = journal.Later(p.askedAt, before.askedAt)
		}
		if before.canBeJoined(now) && (before.Phase != Ended || !overtaken) {
			p.offer(before)
		}
		return p
	}
	return p
}

// refusalAfter returns the answer to a call that repeats an order which is with people. People who have undone their own click may
// click again at once, unless another caller has kept the guest since.
func (call opCall) refusalAfter(before Task, now time.Time) op.Obstacle {
	if !call.by.Page || before.undoneBy == "" {
		return op.Because(before.refusal(call.by))
	}
	if k := call.kept; k != nil && k.By != before.undoneBy && k.At.After(before.Order.At) {
		return refusalByKeep(k, now)
	}
	return op.Obstacle{}
}

// wasDeclined reports whether people have declined the same call, and it hasn't run since. Otherwise a tool would only
// have to repeat its call until a standing order takes it.
func (d *Desk) wasDeclined(ctx context.Context, call opCall, h *client.History, m client.Meaning, now time.Time) bool {
	for _, o := range h.OrdersOn(call.in.Target) {
		if !call.matches(o) || o.Needless {
			continue
		}
		p, err := d.progressOf(ctx, o)
		switch before := p.task; {
		case err != nil:
			return true // people may have declined it
		case before.isForEarlierGuest(m), before.isForEarlierRun(call.seen, now), host.Succeeded(before.Exit):
			return false
		case before.declined:
			return true
		}
	}
	return false
}

// followsDeclinedStop reports whether a call destroys a guest after people said no to the client's shutdown or stop of it. Tools remove
// a running guest with those two calls, and people react to the first. The no counts even if it came too late, or the guest has run since.
func (d *Desk) followsDeclinedStop(ctx context.Context, call opCall, h *client.History, m client.Meaning, now time.Time) bool {
	if call.in.Class != op.GuestDestroy {
		return false
	}

	return slices.ContainsFunc(h.OrdersOn(call.in.Target), func(o *client.Order) bool {
		isStop := o.Intent.Class == op.GuestShutdown || o.Intent.Class == op.GuestStop
		isOnGuest := o.Matches(o.Intent, call.guest) && !olderThanGuest(o, m)
		if !isStop || !isOnGuest || now.Sub(o.At) > client.Memory {
			return false
		}

		p, err := d.readProgress(ctx, o) // a late no can reach the ledger after the stop's success was cached
		return err != nil || p.task.declined
	})
}

// offer lets the call join a task, unless a newer one was offered.
func (p *precedent) offer(t Task) {
	if p.open.Order == nil {
		p.open = t
	}
}

// A decision says how a call is handled. The zero decision joins the open order.
type decision struct {
	event     client.Event // to record; nil if there is none
	rejection error        // for the client
}

// decide joins the open order, rejects the call, or makes a new order.
func (d *Desk) decide(call opCall, h *client.History, m client.Meaning, open Task, now time.Time) decision {
	retryWouldFail := open.untried && call.obstacle != nil
	switch {
	case open.Order != nil && !retryWouldFail:
		return decision{}
	case m.Verdict == client.Wrong && !call.doubt.mayReset:
		return call.rejectWrongGuest(h, m, now)
	case call.obstacle != nil:
		return decision{rejection: call.obstacle} // the host would refuse it, too
	}

	reason, err := call.callerReason()
	if err != nil {
		return decision{rejection: err}
	}

	n := op.NonceOf(d.cfg.Service.Random())
	upid := d.cfg.Service.UPID(call.by, call.in, now, taskSuffix(n))
	return decision{event: &client.Ordered{
		Nonce: n, Intent: call.in, Guest: call.guest, Needless: call.needless, UPID: upid, Reason: reason, Unread: call.doubt.needsRead,
	}}
}

// callerReason returns the reason to record with a call's order. A needless call leads to no op, so its reason is ignored.
func (call opCall) callerReason() (string, error) {
	if call.needless {
		return "", nil
	}

	if !utf8.ValidString(call.by.Reason) { // a guessed encoding could put a garbled reason on record for good
		const why = ReasonField + ": not valid UTF-8. Nothing was done: encode the header as UTF-8, " +
			"such as with reason.encode() in Python, or leave it out"
		return "", &RefusedError{Field: ReasonField, Why: why}
	}

	reason := signedop.TidyReason(call.by.Reason)
	if err := signedop.CheckCallerReason(reason); err != nil {
		why := fmt.Sprintf("%s: %v. Nothing was done: correct this header, or leave it out", ReasonField, err)
		return "", &RefusedError{Field: ReasonField, Why: why}
	}
	return reason, nil
}

func (d *Desk) taskOfNewOrder(ctx context.Context, ordered *client.Ordered) Task {
	o := &client.Order{Ordered: *ordered}
	if o.Needless {
		return d.task(ctx, o)
	}
	return Task{Order: o, Phase: Preparing}
}

// repeats reports whether the call repeats a matching order. Other options make it another call, unless that order is about to
// remove the target: the host would then have nothing left for a second call.
func (call opCall) repeats(before Task) bool {
	if withoutDefaults(call.in.Params).Equal(withoutDefaults(before.Order.Intent.Params)) {
		return true
	}
	isUnderWay := !before.untried && before.Phase != Ended
	takes := call.in.About().Takes
	return isUnderWay && (takes == class.TakesGuest || takes == class.TakesPool || takes == class.TakesSnapshot)
}

// withoutDefaults leaves out the switches that are off, which the page sends and tools don't.
func withoutDefaults(p op.Params) op.Params {
	for _, f := range p.Fields() {
		at, isSwitch := f.At.(**bool)
		if isSwitch && *at != nil && !**at && at != &p.SyncTimeOnResume { // its default depends on the guest
			*at = nil
		}
	}
	return p
}

// isWithPeople reports whether people are deciding on an order, or have recently refused it.
func (t Task) isWithPeople(now time.Time) bool {
	return !t.untried && (t.Phase == Waiting || now.Before(t.Until))
}

// matches reports whether an order does the same to the same target as the call, whatever its options.
func (call opCall) matches(o *client.Order) bool { return o.Matches(call.in, call.guest) }

// canBeJoined reports whether a repeated call gets this task instead of a new one.
func (t Task) canBeJoined(now time.Time) bool {
	stillApproved := now.Before(t.approved)
	justFoundNeedless := t.Order.Needless && now.Sub(t.Order.At) < rememberIdle
	return t.Phase != Ended || stillApproved || justFoundNeedless
}

// isAbandoned reports whether an order was refused before people were asked, or was given up then.
func (d *Desk) isAbandoned(t Task, now time.Time) bool {
	if !t.untried || d.isPreparing(t.Order.Nonce) {
		return false
	}
	return t.Phase == Ended || (!t.delayed && now.Sub(t.Order.At) > prepareTime)
}

// isForEarlierGuest reports whether an order that isn't under way was about the previous guest with that VMID.
func (t Task) isForEarlierGuest(m client.Meaning) bool {
	idle := t.Phase == Ended || t.untried
	return idle && olderThanGuest(t.Order, m)
}

// isForEarlierRun reports whether an order can't run any more, because its guest was restarted since.
func (t Task) isForEarlierRun(seen op.Observed, now time.Time) bool {
	idle := t.Phase == Ended || t.Phase == Waiting
	return idle && olderThanRun(t.Order, seen, now)
}

// olderThanGuest reports whether an order is older than the guest that its client means now. That
// guest can look just like the one before it.
func olderThanGuest(o *client.Order, m client.Meaning) bool {
	return m.Own != nil && o.At.Before(m.Own.At)
}

// olderThanRun reports whether an order to stop or reboot a guest was given before the guest's present run began.
func olderThanRun(o *client.Order, seen op.Observed, now time.Time) bool {
	return o.Intent.About().Requires(class.Running) && startedAfter(seen, o.At, now)
}

// startedAfter reports whether a guest is running, and was started after a time.
func startedAfter(seen op.Observed, at, now time.Time) bool {
	const rounding = 2 * time.Second // of the uptime, which is read a moment before now
	return seen.Status == "running" && at.Before(now.Add(-time.Duration(seen.Uptime)*time.Second-rounding))
}

// taskSuffix derives the unique part of a task's name from the nonce, without revealing the nonce.
func taskSuffix(n op.Nonce) [8]byte {
	sum := op.DigestOf([]byte("writ-gateway-task-v1" + string(n)))
	return [8]byte(sum[:8])
}
