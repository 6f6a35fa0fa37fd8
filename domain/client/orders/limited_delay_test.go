package orders

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestLimitedCallerLearnsWhenItsCallWasGivenUpButNoOtherGuest(t *testing.T) {
	delay := &client.Delayed{Why: "guest 777: storage 'nas' is not online"}
	for _, when := range []string{gaveUp + notPolled, gaveUp + "after 15 minutes", client.GaveUpAfterRestart} {
		in := request.Streams{Op: op.New("", ""), Delays: client.Delays{delay}}
		ended := request.Status{Phase: request.PhaseEnded, Why: givenUp(when, delay).Error()}
		got := taskOf(&client.Order{Refused: new(client.Refused)}, &in, ended).WithoutOthers().Exit
		if !strings.Contains(got, when) || !strings.Contains(got, "storage 'nas'") || strings.Contains(got, "777") {
			t.Errorf("got %q, want %q and the storage, without the guest", got, when)
		}
	}
}
