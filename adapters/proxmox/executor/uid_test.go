package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func upgrade(t *testing.T, sim *pvesim.Sim) {
	t.Helper()
	if err := sim.Upgrade("9.3"); err != nil {
		t.Fatal(err)
	}
}

func TestFenceIsLiftedAlthoughGuestGainsUID(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		for name, byFence := range map[string]bool{"by the fence's write": true, "by a backup": false} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				t.Parallel()
				r := proxmoxtest.NewAttemptRig(t)
				r.Guest(kind)
				if byFence {
					upgrade(t, r.Sim)
				}
				a, l := r.AttemptBy(r.Exec, op.GuestType(kind), 1)
				f := r.Fence(l)
				upgrade(t, r.Sim)
				if _, err := r.Sim.AddBackup(107, "local"); err != nil {
					t.Fatal(err)
				}
				wantLifting(t, r.Lift(l, onRecord(f), f.VoidAt), host.Lifted, "")

				// A writ with the old digest can run again.
				a.SignedDigest = l.Observed.Digest
				seen, err := r.Exec.Observe(t.Context(), a)
				if err != nil || seen.Protection || !seen.HasDigest(a.SignedDigest) {
					t.Errorf("got %+v and %v, want the guest as it was, except for its uid", seen, err)
				}
				r.Sim.EditGuest(107, map[string]string{"memory": "1024"})
				if seen, err = r.Exec.Observe(t.Context(), a); err != nil || seen.HasDigest(a.SignedDigest) {
					t.Errorf("got %+v and %v, want another digest after a change", seen, err)
				}
			})
		}
	}
}

func TestFenceSparesRecreatedContainer(t *testing.T) {
	t.Parallel()
	r := proxmoxtest.NewAttemptRig(t)
	upgrade(t, r.Sim)
	fixedMAC := func(g *pvesim.Guest) { g.MACs = []string{"BC:24:11:00:00:01"} }
	r.Guest(pvesim.LXC, fixedMAC)
	_, l := r.AttemptBy(r.Exec, op.LXC, 1)
	r.Sim.DestroyGuest(107)
	r.Guest(pvesim.LXC, fixedMAC)
	f := r.Fence(l)
	if g, _ := r.Sim.Guest(107); !f.Gone || g.Protection {
		t.Errorf("got %+v and protection %t, want the old container gone and the new one untouched", f, g.Protection)
	}
}

// The host locks the guest before the task begins, and that write gives it a uid.
func TestRestoreThatOnlyAddsUIDHasNoEffect(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewClassRig(t, true)
			o := r.Restore(kind)
			upgrade(t, r.Sim)
			failure := cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageCheck, Text: "an error that no list has"}
			if _, err := r.Sim.Inject(failure); err != nil {
				t.Fatal(err)
			}
			o.Play().Want(t, "none", op.EffectNone, "the one difference is the uid")
		})
	}
}

func TestDestroyIsRejectedIfHostCannotRecordVMID(t *testing.T) {
	t.Parallel()
	r := proxmoxtest.NewClassRig(t, false)
	upgrade(t, r.Sim)
	r.Sim.SetOption("next-id", "unique=1")
	r.Guest(pvesim.QEMU)
	o := r.Order(op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.QEMU, 107)})
	r.Node("pve1", pvesim.NodeControl{Quorate: new(false)})
	_, err := o.Launch(t.Context())
	proxmoxtest.WantKind(t, err, "definite")
}
