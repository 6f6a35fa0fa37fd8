package notice

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func sentWith(t *testing.T, n Notice, s request.Status) (Notice, bool) {
	t.Helper()
	d := delivery{cfg: Config{Status: func(context.Context, request.Caller, op.Nonce) (request.Status, error) { return s, nil }}}
	return d.update(t.Context(), n)
}

func TestNoticeAsksForANewOrderOnlyIfTheOrderHasFailed(t *testing.T) {
	for _, cause := range []string{"the service ended before anything was sent", "the host is down" + op.NothingSent} {
		failed := OfOp(&op.Failed{
			Header: op.Header{Nonce: "1a2b3c4d", Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 105}}},
			Kind:   op.KindInterrupted, Effect: op.EffectNone, Message: cause + ". " + op.AdviceOrderAgain,
		}, signedop.Document{})
		for _, s := range []request.Status{
			{Phase: request.PhaseWaiting},
			{Phase: request.PhaseRunning},
			{Phase: request.PhaseEnded, Outcome: request.OutcomeSucceeded},
			{Phase: request.PhaseEnded, Outcome: request.OutcomeFailed},
		} {
			n, _ := sentWith(t, *failed, s)
			asks, warns := strings.Contains(n.Text, op.AdviceOrderAgain), strings.Contains(n.Text, "tries again by itself")
			if asks != (s.Outcome == request.OutcomeFailed) || warns == s.IsOver() {
				t.Errorf("%s: got %q", s.Word(), n.Text)
			}
		}
	}
}

func TestOnlyProgramsHearOfARequestThatWasAlreadyDecided(t *testing.T) {
	for _, program := range []bool{false, true} {
		d := delivery{to: Recipient{Program: program, Kinds: []Kind{RequestWaiting, GuestKept}}}
		of := func(build func(request.Request, signedop.Document) *Notice) func(context.Context, eventstore.Recorded) (*Notice, error) {
			return func(context.Context, eventstore.Recorded) (*Notice, error) {
				return build(request.Request{State: request.StateSubmitted}, signedop.Document{Class: op.GuestStop}), nil
			}
		}
		d.cfg.Make, d.cfg.MakeStep = of(OfRequest), of(OfPastRequest)
		if n, err := d.noticeOf(t.Context(), eventstore.Recorded{}); err != nil || d.needs(n) != program {
			t.Errorf("program: %t, got %+v, %v", program, n, err)
		}
	}
}

func TestReminderFollowsTheStatus(t *testing.T) {
	reminder := waitingTarget{Request: request.Request{Nonce: "1a2b3c4d", Wait: &request.Wait{}}}.notice("tomorrow", time.Time{}, "", "")
	if _, sent := sentWith(t, reminder, request.Status{Guest: bin.StateKept}); sent {
		t.Error("people are reminded of a guest that they have kept")
	}
	if n, sent := sentWith(t, reminder, request.Status{Blocked: true}); !sent || !strings.Contains(n.Text, "can't run") {
		t.Errorf("got %q, sent: %t", n.Text, sent)
	}
}
