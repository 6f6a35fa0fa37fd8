package notice

import (
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// OfReminder returns the one reminder of a request that still lacks approvals when half of its time has passed; nil otherwise.
func OfReminder(r request.Request, d signedop.Document, now time.Time) *Notice {
	deadline := r.ExpiresAt
	if r.Wait != nil && r.Wait.Day.After(r.MadeAt) { // approvals are needed by the guest's day
		deadline = r.Wait.Day
	}
	due := r.MadeAt.Add(deadline.Sub(r.MadeAt) / 2)
	n := OfRequest(r, d)
	if n == nil || now.Before(due) || !now.Before(r.ExpiresAt) {
		return nil
	}
	n.ID, n.At = strings.TrimSuffix(n.ID, "waiting")+"reminder", due
	n.Title += " " + stillWaiting
	n.Details["reminder"] = "true"
	n.member.batch += " reminder"
	n.member.title += " " + stillWaiting
	return n
}

const stillWaiting = "Still waiting for approval."

// OfExpiry returns the notice that a request has expired, or has ended without its shutdown; nil otherwise.
func OfExpiry(r request.Request, d signedop.Document) *Notice {
	if s := r.OrderStatus(); r.After != "" && s.Outcome == request.OutcomeCanceled && s.Guest == "" { // a wait has its own notice
		return ofEnd(RequestExpired, r, d, s.EndedAt, IntentText(d)+": the request has ended", bin.ByStop, s.Why)
	}
	if !r.HasLapsed() {
		return nil
	}

	why := whoAsked(r, d.Reason)
	n := &Notice{
		ID: fmt.Sprintf("request-%s-%d-expired", r.Nonce.Short(), r.MadeAt.Unix()), Kind: RequestExpired, At: r.EndedAt,
		Title: IntentText(d) + ": the request expired", Text: why + "\nIt did not run. If it is still wanted, request it again.",
		Details: requestDetails(r, d), Nonce: r.Nonce, view: "request/" + string(r.Nonce),
		member: batchMember{batch: "expired of " + asker(r), title: "# requests expired. They did not run.", intro: why},
	}
	if r.OrderStatus().MayHaveRun {
		n.Text = why + "\nBut " + request.MayHaveRunDetail + "."
		n.member.batch, n.member.title = "in doubt of "+asker(r), "# requests expired. They "+request.MayHaveRunText+"."
	}
	return n
}
