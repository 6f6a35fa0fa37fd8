package executor_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A guest's protection stops only a destroy and a restore over it. Other requests can't be stopped after the check of their
// token, so their fence is never confirmed and doesn't protect the guest.
func TestFenceOfAClassThatProtectionDoesNotHoldBack(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	x := r.Host.Executors()[op.GuestStop]
	a := host.Attempt{
		Nonce: proxmoxtest.Nonce, Number: 1, Intent: op.Intent{
			Class: op.GuestStop, Target: proxmoxtest.Target(op.QEMU, 107),
		}, ExpiresAt: time.Now().Add(time.Hour),
	}
	seen, err := x.Observe(t.Context(), a)
	if err != nil {
		t.Fatal(err)
	}
	req, credential, err := x.Request(a, seen)
	if err != nil {
		t.Fatal(err)
	}
	f, err := x.Fence(t.Context(), &op.Launching{
		Header: op.Header{
			OpID: "00000000000000000001", Nonce: proxmoxtest.Nonce, Attempt: 1,
			Class: op.GuestStop, Target: a.Intent.Target, At: time.Now().UTC(),
		},
		Node: seen.Node, Credential: credential, Request: req, Observed: seen,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	proxmoxtest.WantFence(t, f, false, false, "itself shows the token as void", "nothing at the host holds back")
	if f.Digest != "" {
		t.Errorf("digest: got %s, want none: the guest was not protected", f.Digest)
	}
}
