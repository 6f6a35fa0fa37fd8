package mcpserver

import (
	"context"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A waitView is the recorded state of a guest that waits.
type waitView struct {
	State waitState `json:"state"`
	Day   time.Time `json:"day,omitzero" jsonschema:"when the operation runs at the earliest; left out if it won't run, or is held back"`
	Why   string    `json:"why,omitempty" jsonschema:"why it was kept or is stranded, why its day has moved, or what holds it back"`
}

func waitOf(r requests.OpRequest) *waitView {
	if r.Wait == nil {
		return nil
	}
	v := &waitView{State: waitState(r.Wait.State), Why: short(r.Wait.Why, maxText)} //nolint:forbidigo // released output
	if s := r.OrderStatus(); s.Phase == request.PhaseWaiting && !s.IsHeld() {
		v.Day = s.RunsAt
	}
	return v
}

const mayHaveRun = "The request can't run any more, but it " + request.MayHaveRunText + ". Ask people to check its target."

// statusOf describes the status of a request and its guest.
func statusOf(r requests.OpRequest) string {
	s := r.OrderStatus()
	guest, day := guestInWords(r), console.Time(s.RunsAt)
	wait := strings.TrimSuffix(short(s.WaitText(), maxText)+". "+s.Remedy, ". ") + "."
	switch {
	case s.MayHaveRun:
		return guest + mayHaveRun
	case s.Phase == request.PhaseEnded:
		return guest + "The request has ended: " + s.Word() + "."
	case s.Phase == request.PhaseStranded:
		return guest + "The request can't run any more. People have to keep the guest, or it must be requested again."
	case s.WaitsFor == "":
		return guest + "The request is " + s.Word() + "."
	case s.Phase == request.PhaseRunning:
		return guest + "The operation is running, and " + wait
	case s.Blocked:
		return guest + "The request can't run: " + short(s.Why, maxText)
	case s.IsHeld():
	case s.WaitsFor == request.NeedApproval && r.Wait == nil:
		return guest + "Nothing happens until people approve the request."
	case s.WaitsFor == request.NeedApproval:
		return guest + "The operation runs on " + day + " at the earliest, and only if more people approve the request."
	case s.WaitsFor == request.NeedDay || s.WaitsFor == request.NeedEntry:
		return guest + "People have approved the request. " +
			"The operation runs on " + day + " at the earliest, unless people keep the guest."
	case s.WaitsFor == request.NeedLaunch && s.Why == "":
		return guest + "People have approved the request. The operation runs as soon as it can."
	}
	return guest + "The request is " + wait
}

// guestInWords returns a sentence about the recycle bin, followed by a space; empty if there is nothing to say.
func guestInWords(r requests.OpRequest) string {
	switch s := apiclient.WaitState(r); {
	case s == bin.StateKept:
		return "The guest was kept. "
	case s == bin.StateLeaving:
		return "The guest was kept, and still has the marks of the recycle bin. "
	case s.Active() && !r.SetAsideAt.IsZero(), r.GuestInBin && !r.GuestEntering:
		return "The guest is in the recycle bin. "
	case s == bin.StateEntering && r.SetAside != "", r.GuestEntering:
		return "The guest is on its way into the recycle bin. "
	}
	return ""
}

// whatWasDone says what a request has done although its own operation has had no effect, and what to do next.
func (s *server) whatWasDone(ctx context.Context, r requests.OpRequest) string {
	done := guestInWords(r)
	if r.OrderStatus().MayHaveRun {
		return done + mayHaveRun
	}

	if r.After != "" {
		switch stop, err := s.service.Request(ctx, op.Nonce(r.After)); {
		case err == nil && stop.OrderStatus().Outcome == request.OutcomeSucceeded:
			done += "The guest was shut down for this request, and writ doesn't start it again. "
		case err != nil || !stop.OrderStatus().IsOver() || stop.Op != nil:
			done += "The guest may have been shut down for this request: follow request " + r.After + ". "
		}
	}
	if r.OrderStatus().GuestKept() {
		return done + "Ask people before you request it again."
	}
	if done != "" || r.Wait != nil {
		return done + "The operation itself has had no effect. " +
			"If it is still wanted, remove the cause and request it again, with a new key."
	}
	return "Nothing was done. If it is still wanted, remove the cause and request it again, with a new key."
}
