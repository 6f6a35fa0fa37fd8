package inventory_test

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/slowtest"
)

// In a busy cluster, some other guest is always being removed, moved or replaced. That must not fail a request,
// whichever two reads it happens between.
func TestRequestsIgnoreChangesToOtherGuests(t *testing.T) {
	slowtest.OnlyInCI(t)
	const other = 106
	add := func(r *proxmoxtest.ClassRig, kind pvesim.Kind) {
		r.Sim.DestroyGuest(other)
		_, err := r.Sim.AddGuest(pvesim.Guest{Kind: kind, VMID: other, Node: "pve1", Pool: "team", Disks: []string{"local-lvm:1"}})
		if err != nil {
			r.T.Error(err)
		}
	}
	changes := map[string]func(r *proxmoxtest.ClassRig){
		"destroyed": func(r *proxmoxtest.ClassRig) { r.Sim.DestroyGuest(other) },
		"replaced":  func(r *proxmoxtest.ClassRig) { add(r, pvesim.LXC) },
		"migrated": func(r *proxmoxtest.ClassRig) {
			if err := r.Sim.MoveGuest(other, "pve2"); err != nil {
				r.T.Error(err)
			}
		},
	}
	r := proxmoxtest.NewClassRig(t, true)
	intents := r.Others()
	backup := intents[1].Target.Volume
	intents = append(intents, proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU), proxmoxtest.RestoreOf(pvesim.QEMU, backup))
	r.Sim.SetPool(107, "team")
	for _, in := range intents {
		// prepare reads what a request needs, and returns the digest that people would sign.
		prepare := func() (op.Digest, error) {
			ctx := r.Host.ReadOnce(t.Context())
			if _, err := r.Host.Facts(ctx, in.Target); err != nil {
				return op.Digest{}, err
			}
			if _, err := request.ReadTarget(ctx, r.Host, in); err != nil {
				return op.Digest{}, err
			}
			plan, err := r.Host.Plan(ctx, in)
			if err != nil {
				return op.Digest{}, err
			}
			return plan.Digest()
		}
		add(r, pvesim.QEMU)
		_, earlier := r.Calls.Since(0)
		want, err := prepare()
		if err != nil {
			t.Fatal(err)
		}
		reads, _ := r.Calls.Since(earlier)
		for name, change := range changes {
			for n := range reads {
				add(r, pvesim.QEMU)
				var once sync.Once
				r.Calls.After(n, func() { once.Do(func() { change(r) }) })
				got, err := prepare()
				once.Do(func() {}) // if this round took fewer reads, its change must not happen in the next one
				if err != nil || got != want {
					t.Errorf("%s, other guest %s after %d reads: got plan %s, %v; want %s", in.Class, name, n, got, err, want)
					break
				}
			}
		}
	}
}

func TestRequestsSkipNodesThatGoOffline(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.NAS()
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"nas:1"} })
	r.Neighbour(106, "pve2", pvesim.QEMU, nil)
	ctx := r.Host.ReadOnce(t.Context())
	if state, err := r.Host.State(ctx, r.Host.Front); err != nil || !state.Online["pve2"] {
		t.Fatalf("got %+v, %v; want pve2 online", state, err)
	}
	r.Node("pve2", pvesim.NodeControl{Up: new(false)})
	r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
	seen, err := request.ReadTarget(ctx, r.Host, proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
	if err != nil || !slices.Equal(seen.NotSeen, []string{"qemu/106 on node pve2"}) {
		t.Errorf("got %q, %v; want guest 106 reported as not seen", seen.NotSeen, err)
	}
}

// A task creates a guest's volumes before its configuration refers to them.
func TestOwnerThatIsBeingCreatedAgainBlocksTheSearch(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Neighbour(106, "pve1", pvesim.QEMU, nil)
	r.Volume(pvesim.Volume{VolID: "local-lvm:vm-106-disk-5", VMID: 106, Size: 1 << 30})
	ctx := r.Host.ReadOnce(t.Context())
	if _, err := r.Host.AllGuests(ctx); err != nil {
		t.Fatal(err)
	}
	r.Sim.DestroyGuest(106)
	r.Neighbour(106, "pve1", pvesim.LXC, map[string]string{"lock": "create"})
	seen, err := request.ReadTarget(ctx, r.Host, proxmoxtest.DeletionOf("local-lvm:vm-106-disk-5"))
	if err == nil || !strings.Contains(err.Error(), "locked (create)") {
		t.Errorf("got users %q, %v; want an error about the lock", seen.Users, err)
	}
}
