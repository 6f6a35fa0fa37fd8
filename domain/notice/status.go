package notice

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// update adds the status of its order to a notice that is about to be sent, and reports whether the notice still holds.
func (d *delivery) update(ctx context.Context, n Notice) (_ Notice, holds bool) {
	if n.Nonce == "" || d.cfg.Status == nil {
		return n, true
	}

	s, err := d.cfg.Status(ctx, request.Caller{ReadsAll: true}, n.Nonce)
	if n.cause != "" && (err != nil || s.Outcome != request.OutcomeFailed) {
		n.Text = n.cause // a reader who is asked to order it again believes that the target is safe
	}
	if err != nil {
		return n, true // one damaged order must not hold back the alarms behind it
	}

	n.Status = &s
	switch {
	case n.ofWait && (s.GuestKept() || s.ReplacedBy != ""):
		return n, false
	case n.Kind == GuestKept && s.KeepCameTooLate():
		n.Title = request.TriedToKeep(s.EndedBy, s.Name)
	case n.Kind == OpUnresolved && s.Phase != request.PhaseRunning: // the op has already ended, so no answer would follow
		return n, false
	case n.Kind == OpFailed && !s.IsOver():
		n.Title += " yet"
		n.Text += "\nwrit tries again by itself. To prevent that: writ decline " + shortNonce(n.Nonce)
	case n.Kind != OpFailed && s.GuestKept() && s.Damage != nil:
		n.Text += "\n" + text.Capitalize(s.Damage.String())
	case s.Blocked:
		n.Text = "As things stand, it can't run: " + Plain(s.Why) + "\n" + n.Text
	}
	return n, true
}

// noticeOf returns the recipient's notice of an event, or nil.
func (d *delivery) noticeOf(ctx context.Context, e eventstore.Recorded) (*Notice, error) {
	wants := func(k Kind) bool {
		if d.to.Program {
			return d.to.gets(k)
		}
		onlyForPrograms := k == GuestRecycled || k == RequestWaiting
		return !onlyForPrograms && slices.Contains(d.to.Kinds, k)
	}
	usual, err := d.cfg.Make(ctx, e)
	steps := []Kind{RequestWaiting, GuestRecycled, GuestKept, RequestDeclined}
	if err != nil || d.cfg.MakeStep == nil || !slices.ContainsFunc(steps, wants) {
		return usual, err
	}
	if n, err := d.cfg.MakeStep(ctx, e); err != nil || (n != nil && wants(n.Kind)) {
		return n, err
	}
	return usual, nil
}

// OfStep returns the notice for an event of a waiting guest, even if the guest has left since; nil if the event has none.
// [OfRecycled] only sees the present state, and misses a guest that comes and goes between two reads. Both functions use the same
// ids, so programs get each notice once.
func OfStep(e bin.Event, r request.Request, d signedop.Document) *Notice {
	at := e.Head().At
	w := waitingTarget{r, d.Target, nameOf(d)}
	w.Wait = &request.Wait{At: at, Day: r.RunsAt} //nolint:forbidigo // the status of a stranded order has no day
	w.Status = &request.Status{Phase: request.PhaseStranded, Guest: bin.StateStranded}

	var n *Notice
	switch e := e.(type) {
	case *bin.Kept:
		return ofEnd(GuestKept, r, d, at, e.GuestName(w.name)+" was kept", e.By, e.Reason)
	case *bin.Began:
		if r.SetAside == "" || r.AtOnce {
			return nil
		}
		r.Wait = &request.Wait{At: at, Day: e.Day}
		r.Status = waitingUntil(r, e.Day)
		n = &OfRecycled(request.Recycled{Request: r, Guest: *d.Target.Guest, Node: e.Node, Name: d.Expect.Name, Cause: d.Reason}, at)[0]
	case *bin.DayMoved:
		w.Wait = &request.Wait{At: at, Day: e.Day, Cause: e.Cause, Why: e.Reason}
		w.Status = waitingUntil(r, e.Day)
	case *bin.Stranded:
		w.Wait.Cause, w.Wait.Why = e.Cause, e.Reason
	case *bin.Failed:
		w.Wait.Cause, w.Wait.Why = bin.StrandedFailed, e.Reason
	default:
		return nil
	}

	if n = cmp.Or(n, w.delayNotice(at)); n != nil {
		n.ofWait = false
	}
	return n
}

// waitingUntil returns an order's status as of an event that set its day, with the holds that it has now.
func waitingUntil(r request.Request, day time.Time) *request.Status {
	s := r.OrderStatus()
	s.Phase, s.Outcome, s.Guest, s.RunsAt = request.PhaseWaiting, "", bin.StateWaiting, day
	return &s
}

// OfPastRequest returns the notice of a request that was decided before OfRequest's notice could be sent; nil for other requests.
// Both have the same id.
func OfPastRequest(r request.Request, d signedop.Document) *Notice {
	if r.StandingOrder != "" || OfRequest(r, d) != nil {
		return nil
	}
	n := &Notice{
		ID: waitingID(r), Kind: RequestWaiting, At: r.MadeAt, Title: IntentText(d) + ": a request was made", Text: whoAsked(r, d.Reason),
		Details: requestDetails(r, d), Nonce: r.Nonce, view: "request/" + string(r.Nonce), isPast: true,
	}
	n.people = []string{} // a recipient with readers only learns of requests that they could approve
	for _, a := range r.Approvals {
		n.people = append(n.people, a.Person)
	}
	return n
}

// OfDecline returns the notice that a caller has declined a request; nil if none has.
func OfDecline(r request.Request, d signedop.Document) *Notice {
	if s := r.OrderStatus(); !s.Incomplete && s.Outcome == request.OutcomeDeclined {
		return ofEnd(RequestDeclined, r, d, s.EndedAt, IntentText(d)+": the request was declined", s.EndedBy, s.Why)
	}
	return nil
}

func ofEnd(kind Kind, r request.Request, d signedop.Document, at time.Time, title, by, reason string) *Notice {
	if bin.IsCaller(by) {
		title += " by " + by
	}
	return &Notice{
		ID: fmt.Sprintf("request-%s-%d-%s", r.Nonce.Short(), r.MadeAt.Unix(), kind), Kind: kind, At: at, Title: title,
		Text: reasonText(by, reason), Details: requestDetails(r, d), Nonce: r.Nonce, view: "request/" + string(r.Nonce),
	}
}
