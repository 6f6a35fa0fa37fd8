package proxmox_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestPlanDigestCoversOnlyLosses(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	cases := []struct {
		name    string
		change  func(r *proxmoxtest.ClassRig)
		changes bool
	}{
		{"nothing", func(*proxmoxtest.ClassRig) {}, false},
		{"a snapshot", func(r *proxmoxtest.ClassRig) { r.Sim.AddSnapshot(107, "third", "") }, true},
		{"a snapshot less", func(r *proxmoxtest.ClassRig) { r.Sim.DropSnapshot(107, "first") }, true},
		{"a disk", func(r *proxmoxtest.ClassRig) {
			r.Volume(pvesim.Volume{VolID: "local-lvm:vm-107-disk-8", VMID: 107})
			r.Sim.EditGuest(107, map[string]string{"unused1": "local-lvm:vm-107-disk-8"})
		}, true},
		{"a larger disk", func(r *proxmoxtest.ClassRig) {
			r.Sim.EditGuest(107, map[string]string{"scsi0": "local-lvm:vm-107-disk-0,size=9G"})
		}, true},
		{"a disk in another place", func(r *proxmoxtest.ClassRig) {
			r.Sim.EditGuest(107, map[string]string{"scsi1": "", "scsi9": "local-lvm:vm-107-disk-1,size=1G"})
		}, false},
		{
			"an entry of the access control list",
			func(r *proxmoxtest.ClassRig) { r.Sim.Grant("/vms/107", "owner@pve", "PVEVMUser", true) }, true,
		},
		{"another pool", func(r *proxmoxtest.ClassRig) { r.Sim.SetPool(107, "") }, true},
		{"a backup", func(r *proxmoxtest.ClassRig) {
			r.Volume(pvesim.Volume{
				VolID: "local:backup/vzdump-qemu-107-2026_11_22-01_00_00.vma.zst", VMID: 107, Content: "backup", Format: "vma.zst",
			})
		}, false},
		{"a replication job, which stays without purge", func(r *proxmoxtest.ClassRig) { r.Sim.RemoveReplication(107) }, false},
		{"a guest that refers to a disk", func(r *proxmoxtest.ClassRig) {
			r.Sim.EditGuest(106, map[string]string{"scsi6": "local-lvm:vm-107-disk-0"})
		}, false},
		{"notes", func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{"description": "other"}) }, false},
		{"another node", func(r *proxmoxtest.ClassRig) { r.Add(r.Sim.MoveGuest(107, "pve2")) }, false},
		{"an attempt's token", func(r *proxmoxtest.ClassRig) {
			id := proxmoxtest.ServiceUser + "!w-" + strings.Repeat("0a", 20) + "-1"
			if _, err := r.Sim.AddToken(id, pvesim.Token{Privsep: true}); err != nil {
				r.T.Fatal(err)
			}
			r.Sim.Grant("/vms/107", id, "WritAttempt", false)
		}, false},
		{"a token's entry by hand", func(r *proxmoxtest.ClassRig) {
			id := proxmoxtest.ServiceUser + "!w-by-hand"
			if _, err := r.Sim.AddToken(id, pvesim.Token{Privsep: true}); err != nil {
				r.T.Fatal(err)
			}
			r.Sim.Grant("/vms/107", id, "WritAttempt", false)
		}, true},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, atPlanNow)
			in := r.Rich(op.GuestDestroy, pvesim.QEMU)
			was := digestOf(t, r.Plan(in))
			c.change(r)
			if got := digestOf(t, r.Plan(in)); (got != was) != c.changes {
				t.Errorf("digest: got %s after %s, want another one: %t", got, was, c.changes)
			}
		})
	}
}

// An attempt that expects a plan gets the same digest as people who plan.
func TestObserveReturnsPlan(t *testing.T) {
	for _, class := range op.Orderable() {
		if class == op.StorageWipe {
			continue // of which TestObserveReturnsPlanOfPool tells
		}
		t.Run(string(class), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, atPlanNow)
			in := r.Rich(class, pvesim.QEMU)
			want := digestOf(t, r.Plan(in))
			x := r.Host.Executors()[class]
			for _, planned := range []bool{false, true} {
				seen, err := x.Observe(t.Context(), host.Attempt{Intent: in, Planned: planned})
				if err != nil {
					t.Fatal(err)
				}
				if got := seen.Plan; (planned && got != want) || (!planned && got != "") {
					t.Errorf("planned %t: got plan %q, want %q if it is", planned, got, want)
				}
			}
		})
	}
}

func TestObserveFailsWithIncompletePlan(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	in := r.Rich(op.GuestDestroy, pvesim.QEMU)
	r.Sim.AddRole("Cluster", "Sys.Audit", "Datastore.Audit")
	seen, err := r.Host.Executors()[op.GuestDestroy].Observe(t.Context(), host.Attempt{Intent: in, Planned: true})
	if err == nil || !strings.Contains(err.Error(), "Pool.Audit on /pool") || seen.Found {
		t.Errorf("got %+v, %v, want an error that names the right", seen, err)
	}
}

func TestPlanOfChangingGuest(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	in := r.Rich(op.GuestDestroy, pvesim.QEMU)
	held := r.Hold("GET", "/nodes/pve1/qemu/107/snapshot", "", cluster.PointArrival)
	planned := make(chan op.Plan, 1)
	go func() {
		p, _ := r.Host.Plan(t.Context(), in)
		planned <- p
	}()
	<-held.Reached()
	r.Sim.EditGuest(107, map[string]string{"tags": "a"})
	held.Release()
	p := <-planned
	if _, err := p.Digest(); err == nil || !strings.Contains(err.Error(), "changed while it was being read") {
		t.Errorf("digest: got error %v, want that the guest was changed", err)
	}
}

// A writ with a plan is valid as long as the op would take away the same.
func TestExpectedPlan(t *testing.T) {
	cases := []struct {
		name   string
		change func(r *proxmoxtest.ClassRig)
		holds  bool
	}{
		{"nothing has changed", func(*proxmoxtest.ClassRig) {}, true},
		{"a backup was made", func(r *proxmoxtest.ClassRig) {
			r.Volume(pvesim.Volume{
				VolID: "local:backup/vzdump-qemu-107-2026_11_22-01_00_00.vma.zst", VMID: 107, Content: "backup", Format: "vma.zst",
			})
		}, true},
		{"a snapshot was made", func(r *proxmoxtest.ClassRig) { r.Sim.AddSnapshot(107, "third", "") }, false},
		{"a user got access", func(r *proxmoxtest.ClassRig) { r.Sim.Grant("/vms/107", "owner@pve", "PVEVMUser", true) }, false},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				in := r.Rich(op.GuestDestroy, pvesim.QEMU)
				r.Sim.RemoveReplication(107)
				r.Sim.EditGuest(106, map[string]string{"scsi5": ""})
				want := digestOf(t, r.Plan(in))
				c.change(r)
				a := host.Attempt{Nonce: proxmoxtest.Nonce, Number: 1, Intent: in, ExpiresAt: time.Now().Add(time.Hour), Planned: true}
				seen, err := r.Host.Executors()[in.Class].Observe(t.Context(), a)
				if err != nil {
					t.Fatal(err)
				}
				x := signedop.Expect{SMBIOSUUID: seen.SMBIOSUUID, VMGenID: seen.VMGenID, Volumes: seen.Volumes, Plan: want}
				unmet := host.Unmet(in, signedop.Document{Expect: x}, seen).Strings()
				if c.holds {
					if len(unmet) > 0 {
						t.Fatalf("unmet: got %q, want nothing", unmet)
					}
					o := r.Order(in)
					o.A = a
					o.Play().Want(t, "none", op.EffectDone)
					return
				}
				if len(unmet) != 1 || !strings.HasPrefix(unmet[0], "expect.plan: signed for plan "+want) ||
					!strings.Contains(unmet[0], seen.Plan) {
					t.Errorf("unmet: got %q, want the plan alone, with both digests", unmet)
				}
			})
		})
	}
}

func TestObserveReturnsPlanOfPool(t *testing.T) {
	proxmoxtest.EachPool(t, func(t *testing.T, r *proxmoxtest.ClassRig, p op.Pool) {
		r.Sim.AddStorage(proxmoxtest.StorageOn[p])
		in := proxmoxtest.WipeOf(p, proxmoxtest.WithCleanup)
		want := digestOf(t, r.Plan(in))
		x := r.Host.Executors()[op.StorageWipe]
		for _, more := range []bool{false, true} {
			if more {
				r.Volume(pvesim.Volume{VolID: proxmoxtest.DiskOn(p), VMID: 300, Content: "images"})
			}
			seen, err := x.Observe(t.Context(), host.Attempt{Intent: in, Planned: true})
			if err != nil {
				t.Fatal(err)
			}
			if (seen.Plan != want) != more {
				t.Errorf("with a volume more (%t): got plan %s, it was %s", more, seen.Plan, want)
			}
		}
	})
}
