//go:build slow || long

package approvals

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

func TestNoReaderPromisesADayForAHeldGuest(t *testing.T) {
	day := time.Date(2031, 1, 5, 5, 9, 0, 0, time.UTC)
	for _, needs := range [][2]request.Need{
		{request.NeedDay},
		{request.NeedUnfreeze},
		{request.NeedResume},
		{request.NeedObstacle},
		{request.NeedApproval, request.NeedUnfreeze},
		{request.NeedApproval, request.NeedObstacle},
	} {
		need := needs[0]
		s := &request.Status{Phase: request.PhaseWaiting, WaitsFor: need, AlsoWaitsFor: needs[1], RunsAt: day, Guest: bin.StateWaiting}
		g := &requests.RecycledGuest{Status: s, DestroyedAt: day, Wait: requests.GuestWait{State: "waiting"}}
		r := requests.OpRequest{Status: s, State: "open", RunsAt: day, Wait: &g.Wait}
		var shown strings.Builder
		waitText(&shown, &r)
		orderStatusText(&shown, s)
		for _, said := range []string{destroyed(g), fateText(g), stateColumn(&r, day.Add(-time.Hour)), shown.String()} {
			if strings.Contains(said, "2031") != (need == request.NeedDay) {
				t.Errorf("waiting for %s: got %q", needs, said)
			}
		}
	}
}

func TestAnswerWithIncompleteStatusStillShowsMissingApprovals(t *testing.T) {
	var shown strings.Builder
	signersText(&shown, &requests.OpRequest{
		State: "open", Status: &request.Status{Phase: request.PhaseWaiting, MissingApprovals: "1 more", Incomplete: true},
	})
	if !strings.Contains(shown.String(), "missing   1 more") {
		t.Errorf("got %q", shown.String())
	}
}
