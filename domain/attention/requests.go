package attention

import (
	"fmt"

	"github.com/writ-pve/writ/domain/request"
)

// OfRequests lists the open requests that too few people can approve.
func OfRequests(open []request.Request) (all []Entry) {
	var hopeless []*request.Request
	for i := range open {
		r := &open[i]
		if r.OrderStatus().LacksApprovals() && len(r.MaySign) < max(1, r.Needed-len(r.Approvals)) {
			hopeless = append(hopeless, r)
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
