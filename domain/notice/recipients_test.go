package notice

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestReadersOfRequestsAndAlarmsHearWhatNoPersonChose(t *testing.T) {
	now, guest := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), op.Guest{Type: op.QEMU, VMID: 100}
	inBin := func(state bin.State) Notice {
		r := request.Recycled{Guest: guest}
		r.StandingOrder, r.Since, r.Wait = "order", now, &request.Wait{State: state, Day: now.AddDate(0, 0, 14)}
		r.Status = &request.Status{Phase: request.PhaseWaiting, Guest: state, RunsAt: r.Wait.Day}
		return OfRecycled(r, now)[0]
	}
	kept := func(cause bin.Cause) *Notice {
		return OfKeepWithWarning(&bin.Kept{Cause: cause}, request.Request{}, signedop.Document{Class: op.GuestDestroy, Target: op.Target{Guest: &guest}}, "")
	}
	done := new(op.Succeeded)
	done.Class, done.Target = op.GuestDestroy, op.Target{Guest: &guest}
	for _, n := range []Notice{
		*OfOp(done, signedop.Document{StandingOrder: "order"}),
		inBin(bin.StateWaiting), inBin(bin.StateStranded), *kept(bin.KeptStarted), *kept(bin.KeptUnprotected),
	} {
		kinds := []Kind{RequestWaiting, Alarm}
		if !(Recipient{Kinds: kinds, People: []string{"alice"}}).wants(n) {
			t.Errorf("people miss %q", n.Title)
		}
		if (Recipient{Kinds: kinds, Program: true}).wants(n) || (Recipient{Kinds: []Kind{Seal}}).wants(n) {
			t.Errorf("%q goes to a recipient that didn't choose it", n.Title)
		}
	}
	if n := kept(bin.KeptByPerson); n != nil {
		t.Errorf("a person's own keep sends %q", n.Title)
	}
}
