package notice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

var binDay = time.Date(2031, 1, 15, 5, 9, 0, 0, time.UTC)

// guestWith returns a guest whose older fields say that it is approved, and is destroyed on binDay.
func guestWith(s request.Status, standing op.Nonce) request.Recycled {
	return request.Recycled{Guest: op.Guest{Type: op.QEMU, VMID: 110}, Name: "shop", Request: request.Request{
		Status: &s, State: request.StateOpen, SetAside: "1f2e", StandingOrder: standing, Since: binDay.AddDate(0, 0, -14),
		RunsAt: binDay, Wait: &request.Wait{State: bin.StateWaiting, Day: binDay},
	}}
}

// wordsOf returns all that people can read about a guest, in its own notices and in combined ones.
func wordsOf(r request.Recycled, now time.Time) (said string) {
	for _, n := range OfRecycled(r, now) {
		said += fmt.Sprintln(n.Title, n.Text, n.member.title, n.burst.title)
	}
	return said
}

func TestNoticesPromiseNoDestroyOfAHeldGuest(t *testing.T) {
	for cause, s := range map[string]request.Status{
		"":                      {WaitsFor: request.NeedDay},
		"frozen":                {WaitsFor: request.NeedUnfreeze},
		"halted":                {WaitsFor: request.NeedResume},
		"its clone was kept":    {WaitsFor: request.NeedObstacle},
		"unapproved and frozen": {WaitsFor: request.NeedApproval, AlsoWaitsFor: request.NeedUnfreeze},
		"unapproved and cloned": {WaitsFor: request.NeedApproval, AlsoWaitsFor: request.NeedObstacle},
	} {
		s.Phase, s.Guest, s.RunsAt, s.Why = request.PhaseWaiting, bin.StateWaiting, binDay, cause
		for _, standing := range []op.Nonce{"", "a6beea26"} {
			r, held := guestWith(s, standing), cause != ""
			said := wordsOf(r, binDay.Add(-time.Hour)) + stayText(r.Request, r.Guest)
			for words, want := range map[string]bool{
				"is destroyed at": !held, "are destroyed": !held, "bin until": !held, cause: true,
				"at least until 15 January 05:09": held, "shop is due at 15 January 05:09 UTC, but is held back for now": held,
			} {
				if strings.Contains(said, words) != want {
					t.Errorf("%q, standing order %q: want %q: %t, got\n%s", cause, standing, words, want, said)
				}
			}
			r.Status.Guest = bin.StateDue
			said = wordsOf(r, binDay.Add(time.Hour))
			if strings.Contains(said, "shop can't be destroyed and stays in the recycle bin "+cause) != held {
				t.Errorf("%q, standing order %q, after its day: got\n%s", cause, standing, said)
			}
		}
	}
}

// The guest's stream and the request's stream record an order's end after the op's stream.
func TestOrderThatIsOverGetsNoReminder(t *testing.T) {
	for _, phase := range []request.Phase{request.PhaseStranded, request.PhaseEnded} {
		r := guestWith(request.Status{Phase: phase, Guest: bin.StateWaiting}, "")
		if said := wordsOf(r, binDay.Add(-time.Hour)); said != "" {
			t.Errorf("%s: got\n%s", phase, said)
		}
		r.MaySign = []string{"bob"}
		if n := OfRequest(r.Request, signedop.Document{Class: op.GuestDestroy}); n != nil {
			t.Errorf("%s: people are asked %q", phase, n.Title)
		}
	}
}

func TestUnknownEntryIntoTheBinIsASentence(t *testing.T) {
	d := signedop.Document{Class: op.GuestSetAside, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 110}}}
	if got := OfUnresolved("1", "1a2b3c4d", d, "lost", binDay, nil).Title; !strings.HasSuffix(got, "may have been put into the recycle bin") {
		t.Errorf("got %q", got)
	}
}
