package attention

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

// OfRequests lists the open requests that too few people can approve, and the approved ones that can't be submitted.
func OfRequests(open []request.Request, now time.Time) (all []Entry) {
	var hopeless []*request.Request
	for i := range open {
		r := &open[i]
		switch {
		case r.Wait != nil && r.Wait.State == bin.StateStranded: // no approval helps, and OfBin lists it
		case r.Missing != "" && len(r.MaySign) < max(1, r.Needed-len(r.Approvals)):
			hopeless = append(hopeless, r)
		case isHeldUp(r, now):
			all = append(all, Entry{
				Kind: Background, Subject: "request " + r.Nonce.Short(), View: "request/" + string(r.Nonce), Notify: IfLasting,
				Text:   fmt.Sprintf("The approved request %.8s doesn't run: %s", string(r.Nonce), r.Why),
				Remedy: "Remove the cause, or decline the request", Requesters: []string{r.AskedBy, r.RequestedBy}, NeedsHost: true,
			})
		}
	}
	if len(hopeless) == 0 {
		return all
	}
	e := Entry{
		Kind: Approvers, Subject: "open requests", View: "request/" + string(hopeless[0].Nonce),
		Text:   "Too few people can approve the request of " + hopeless[0].RequestedBy,
		Remedy: "Decline it, or let more people approve: sudo writ invite NAME",
	}
	if len(hopeless) > 1 {
		e.Text += ", and " + count(len(hopeless)-1, "other request", "other requests")
	}
	return append(all, e)
}

// isHeldUp reports whether a request should be running by now. OfBin lists those whose guest waits.
func isHeldUp(r *request.Request, now time.Time) bool {
	waitsForMore := r.Missing != "" || r.Wait != nil || r.After != ""
	if waitsForMore || r.Plan.Class.About().SubmittedByCaller || r.Why == "" {
		return false
	}
	due := r.NotBefore
	for _, a := range r.Approvals {
		if a.At.After(due) {
			due = a.At
		}
	}
	return now.Sub(due) >= failingFor
}

// OfDamagedRequests counts the open requests whose record can't be read.
func OfDamagedRequests(damaged int) []Entry {
	if damaged == 0 {
		return nil
	}
	return []Entry{{
		Kind: Unknown, Subject: "corrupt requests", Edition: fmt.Sprint(damaged), View: "record", Notify: IfLasting,
		Text:   count(damaged, "request has", "requests have") + " an unreadable record, which no list shows",
		Remedy: runAudit,
	}}
}
