package executor_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Something in between may deliver a request twice and return the second answer. A refusal then proves nothing, as the first
// may have destroyed the guest.
func TestRefusalOfARepeatedRequestProvesNothing(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	r.Fault(cluster.Fault{
		Kind: cluster.FaultAnswer, Method: "DELETE", Path: "/nodes/pve1/qemu/107", After: true,
		Status: 500, Reason: "Configuration file 'nodes/pve1/qemu-server/107.conf' does not exist",
	})
	_, err := r.Exec.Launch(t.Context(), a, l)
	if err == nil || host.IsDefinite(err) || !strings.Contains(err.Error(), "delivered more than once") {
		t.Fatalf("got %v (definite: %t), want an error that proves nothing, and says why", err, host.IsDefinite(err))
	}
	found := r.Tasks(l)
	if len(found.UPIDs) != 1 {
		t.Fatalf("tasks: got %v, want the one that destroyed the guest", found.UPIDs)
	}
	if f := r.Probe(l, r.Task(found.UPIDs[0])); f.Evidence.Effect != op.EffectDone {
		t.Errorf("got %s, want %s", f.Evidence.Effect, op.EffectDone)
	}
}
