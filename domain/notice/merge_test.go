package notice

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestBatchSaysThatItEmptiesTheRecycleBin(t *testing.T) {
	d := signedop.Document{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 100}}}
	r := request.Request{Nonce: "00000001000000000000000000000000", State: request.StateOpen, MaySign: []string{"bob"}}
	r.Status = &request.Status{Phase: request.PhaseWaiting}
	usual := OfRequest(r, d)
	r.AtOnce = true
	now := OfRequest(r, d)
	if got := merge([]Notice{*now, *now}).Title; got != "NO RECYCLE BIN: Destroy 2 guests in the recycle bin now? No backup." {
		t.Errorf("got %q", got)
	}
	if now.member.batch == usual.member.batch {
		t.Error("it shares a notice with requests that can be undone")
	}
}
