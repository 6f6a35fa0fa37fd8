package requests

import (
	"cmp"
	"context"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// A waitView is the recorded state of a guest that waits.
type waitView struct {
	State waitState `json:"state"`
	Day   time.Time `json:"day,omitzero" jsonschema:"when the operation runs at the earliest; left out if it won't run"`
	Why   string    `json:"why,omitempty" jsonschema:"why it was kept or is stranded, why its day has moved, or what holds it back"`
}

func waitOf(r requests.OpRequest) *waitView {
	if r.Wait == nil {
		return nil
	}
	v := &waitView{State: waitState(r.Wait.State), Why: short(r.Wait.Why, maxText)}
	if s := stateOf(r); s == bin.StateEntering || s == bin.StateWaiting || s == bin.StateDue {
		v.Day = r.RunsAt
	}
	return v
}

func stateOf(r requests.OpRequest) bin.State {
	if r.Wait == nil {
		return bin.StateNone
	}
	return bin.State(r.Wait.State)
}

// needsApproval reports whether a request lacks approvals, and could run with them.
func needsApproval(r requests.OpRequest) bool {
	return r.State == "open" && r.Missing != "" && stateOf(r) != bin.StateStranded
}

// statusOf describes the state of a request and its guest.
func statusOf(r requests.OpRequest) string {
	guest, day := guestInWords(r), console.Time(cmp.Or(r.RunsAt, r.NotBefore))
	switch {
	case r.State != "open":
		return guest + "The request is " + r.State + "."
	case stateOf(r) == bin.StateStranded:
		return guest + "The request can't run any more. People have to keep the guest, or it must be requested again."
	case r.Status != nil && r.Status.Blocked:
		return guest + "The request can't run: " + short(r.Status.Why, maxText)
	case needsApproval(r) && r.Wait == nil:
		return guest + "Nothing happens until people approve the request."
	case needsApproval(r):
		return guest + "The operation runs on " + day + " at the earliest, and only if more people approve the request."
	case stateOf(r) == bin.StateEntering || stateOf(r) == bin.StateWaiting:
		return guest + "People have approved the request. " +
			"The operation runs on " + day + " at the earliest, unless people keep the guest."
	}
	return guest + "People have approved the request. The operation runs as soon as it can."
}

// guestInWords returns a sentence about the recycle bin, followed by a space; empty if there is nothing to say.
func guestInWords(r requests.OpRequest) string {
	switch s := stateOf(r); {
	case s == bin.StateKept:
		return "The guest was kept. "
	case s == bin.StateLeaving:
		return "The guest was kept, and still has the marks of the recycle bin. "
	case s.Active() && !r.SetAsideAt.IsZero(), r.GuestInBin:
		return "The guest is in the recycle bin, switched off and protected. "
	case s == bin.StateEntering && r.SetAside != "":
		return "The guest is on its way into the recycle bin. "
	}
	return ""
}

func hasSucceeded(r requests.OpRequest) bool {
	return r.Op != nil && r.Op.Answer != nil && r.Op.Answer.State == op.StateSucceeded.String()
}

// whatWasDone says what a request has done although its own operation has had no effect, and what to do next.
func (s *server) whatWasDone(ctx context.Context, r requests.OpRequest) string {
	done := guestInWords(r)
	if r.After != "" {
		switch stop, err := s.service.Request(ctx, op.Nonce(r.After)); {
		case err == nil && hasSucceeded(stop):
			done += "The guest was shut down for this request, and writ doesn't start it again. "
		case err != nil || stop.State == "open" || stop.State == "submitted":
			done += "The guest may have been shut down for this request: follow request " + r.After + ". "
		}
	}
	if stateOf(r) == bin.StateKept || stateOf(r) == bin.StateLeaving {
		return done + "Ask people before you request it again."
	}
	if done != "" || r.Wait != nil {
		return done + "The operation itself has had no effect. " +
			"If it is still wanted, remove the cause and request it again, with a new key."
	}
	return "Nothing was done. If it is still wanted, remove the cause and request it again, with a new key."
}
