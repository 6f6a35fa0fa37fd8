package audit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// requestSteps describes the op's request for approval and its state; empty if there is none.
func (t *storyWriter) requestSteps(events []eventstore.Recorded) (steps []Step, headline string) {
	people, standing := 0, false
	for i := range events {
		e := &events[i]
		if !strings.HasPrefix(string(e.Stream), request.StreamPrefix) {
			continue
		}
		ev, err := request.Decode(e.Type, e.Data)
		if err != nil {
			steps = append(steps, otherStreamStep(e, e.RecordedAt, "it can't be read: "+err.Error()))
			continue
		}

		var text string
		var details []string
		switch ev := ev.(type) {
		case *request.Made:
			text, details, standing = madeWords(ev)
			headline = "it was requested, and needs approvals"
			if standing {
				headline = "it was removed under a standing order, and waits for its day"
			}
		case *request.Approved:
			people++
			text = fmt.Sprintf("%s approved it, with key %s.", ev.Person, ev.Key)
			details = []string{"submitted by " + orUnknown(ev.SubmittedBy), "judged by " + t.policyName(ev.PolicySerial)}
			headline = fmt.Sprintf("it was requested, and has %s", plural(uint64(people), "approval", "approvals"))
		case *request.Submitted:
			text = "The request was closed, because enough people had approved it and its op had begun."
			if standing {
				text = "The request was closed, because its op had begun under its standing order."
			}
			headline = "it was requested and submitted"
		case *request.Withdrawn:
			text = fmt.Sprintf("%s ended the request (%s): %s", cmp.Or(ev.By, "The service"), t.ended, ev.Reason)
			headline = "it was requested, and the request has ended (" + t.ended + ")"
		case *request.Expired:
			text = "The request expired."
			headline = "it was requested, and expired before it ran"
		}

		step := otherStreamStep(e, request.HeaderOf(ev).At, text)
		for _, d := range details {
			step.Details = append(step.Details, SafeLine(d))
		}
		steps = append(steps, step)
	}
	return steps, headline
}

// lapsedApprovals names the approvals of an open request that the newest policy no longer counts.
func lapsedApprovals(events []eventstore.Recorded) (words string) {
	var h request.History
	var newest gate.Loaded
	for _, e := range events {
		if loaded := new(gate.Loaded); e.Stream == gate.PolicyStream && op.Unmarshal(e.Data, loaded) == nil {
			newest = *loaded
		} else if ev, err := request.Decode(e.Type, e.Data); err == nil {
			if h, err = h.Apply(ev); err != nil || (e.Type != request.TypeMade && e.Type != request.TypeApproved) {
				return ""
			}
		}
	}

	policy, err := gate.Compile(newest.Policy, newest.Serial)
	if err != nil || len(h.Approvals) == 0 {
		return ""
	}
	u, err := h.Writ()
	if err != nil {
		return ""
	}

	counted := gate.CountApprovals(TimeOf(&events[len(events)-1]), policy, u).Signatures
	for _, a := range h.Approvals {
		if !slices.ContainsFunc(counted, func(s gate.SignatureState) bool { return s.Person == a.Person && s.Fault == "" }) {
			words += fmt.Sprintf("; the approval of %s no longer counts under %s", SafeLine(a.Person), policyName(newest))
		}
	}
	return words
}

func madeWords(e *request.Made) (text string, details []string, standing bool) {
	h, err := request.History{}.Apply(e)
	if err != nil {
		return "It was requested, but the document can't be read: " + err.Error(), nil, false
	}
	needs, standing := "it needs signatures of role "+h.Order.Role, h.Order.StandingOrder != ""
	if standing {
		needs = "it is under standing order " + h.Order.StandingOrder.Short() + ", and needs no approval"
	}
	text = fmt.Sprintf("%s requested %s.", orUnknown(e.AskedBy), intentWords(h.Order.Intent()))
	return text, []string{
		fmt.Sprintf("the document says: %q, requested by %s, valid from %s to %s",
			h.Order.Reason, h.Order.RequestedBy, stamp(h.Order.NotBefore), stamp(h.Order.ExpiresAt)),
		needs,
		"the plan showed what would be lost: " + plural(uint64(len(e.Plan.TakesAway)), "item", "items"),
	}, standing
}
