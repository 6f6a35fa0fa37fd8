//go:build slow || long

package mcpserver

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

func TestStatusPromisesNoDayForAHeldGuest(t *testing.T) {
	for _, s := range []request.Status{
		{WaitsFor: request.NeedDay},
		{WaitsFor: request.NeedUnfreeze},
		{WaitsFor: request.NeedResume},
		{WaitsFor: request.NeedObstacle},
		{WaitsFor: request.NeedApproval, AlsoWaitsFor: request.NeedUnfreeze},
		{WaitsFor: request.NeedApproval, AlsoWaitsFor: request.NeedObstacle},
	} {
		s.Phase = request.PhaseWaiting
		s.Guest = bin.StateWaiting
		s.RunsAt = time.Date(2031, 1, 5, 5, 9, 0, 0, time.UTC)
		r := requests.OpRequest{Status: &s, State: "open", RunsAt: s.RunsAt, Wait: &requests.GuestWait{State: "waiting"}}

		if got := statusOf(r); strings.Contains(got, "2031") != (s.WaitsFor == request.NeedDay) {
			t.Errorf("waiting for %q and %q: got %q", s.WaitsFor, s.AlsoWaitsFor, got)
		}
	}
}

func TestAgentsReadTheSameOutcomeAsPeople(t *testing.T) {
	r := requests.OpRequest{State: "withdrawn", Status: &request.Status{Phase: request.PhaseEnded, Outcome: request.OutcomeDeclined}}
	if got := statusOf(r); !strings.Contains(got, "declined") || r.Word() != "declined" {
		t.Errorf("an agent reads %q, and people %q", got, r.Word())
	}
}

func TestAgentsLearnThatARequestMayHaveRun(t *testing.T) {
	for _, mayHaveRun := range []bool{true, false} {
		r := requests.OpRequest{Status: &request.Status{Phase: request.PhaseEnded, Outcome: request.OutcomeCanceled, MayHaveRun: mayHaveRun}}

		for _, got := range []string{statusOf(r), new(server).whatWasDone(t.Context(), r)} {
			if strings.Contains(got, request.MayHaveRunText) != mayHaveRun {
				t.Errorf("may have run: %t, but an agent reads %q", mayHaveRun, got)
			}
		}
	}
}
