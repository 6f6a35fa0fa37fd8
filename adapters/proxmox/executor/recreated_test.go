package executor_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func TestOnlyOtherOrdersRecreateAContainer(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.LXC)
	order := r.Order(proxmoxtest.RestoreOf(pvesim.LXC, r.Backup(107)))
	order.Play().Want(t, "none", op.EffectDone)

	attempt := order.A
	attempt.SameSince = time.Now().Add(-time.Minute)
	for nonce, isOwn := range map[op.Nonce]bool{attempt.Nonce: true, op.Nonce(strings.Repeat("ab", 16)): false} {
		attempt.Nonce = nonce
		if seen, err := order.X.Observe(t.Context(), attempt); err != nil || (seen.Recreated == "") != isOwn {
			t.Errorf("own attempt %t: got %q and the error %v", isOwn, seen.Recreated, err)
		}
	}
}
