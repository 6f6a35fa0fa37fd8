package proxmox_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// These members decide which unread guests an approval covers.
func TestGapsNameUnreadGuests(t *testing.T) {
	on := func(node string, typ op.GuestType, vmid int) inventory.Placement {
		return inventory.Placement{Node: node, Guest: op.Guest{Type: typ, VMID: vmid}}
	}
	skipped := inventory.SkippedGuests{
		Offline: []inventory.Placement{on("b", op.LXC, 301), on("b", op.QEMU, 302)},
		Refused: []inventory.Placement{on("a", op.LXC, 501)},
	}

	var got []string
	for _, gap := range proxmox.NotSeen(new(inventory.Cluster), skipped.ByNode()) {
		got = append(got, fmt.Sprintf("%s%s", gap.Kind, gap.Unread.Texts()))
	}

	want := []string{"offline-guests[lxc/301, qemu/302 on node b]", "refused-guests[lxc/501 on node a]"}
	if !slices.Equal(got, want) {
		t.Errorf("got the gaps %q, want %q", got, want)
	}
}

func TestPlanHasNoDigestIfAnyReadOfConfigurationFails(t *testing.T) {
	slowtest.OnlyInCI(t)
	const path = "/nodes/pve1/qemu/107/config"
	for answered := 0; ; answered++ {
		r := proxmoxtest.NewClassRig(t, false)
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Snapshots = []string{"first"} })
		_, before := r.Calls.Since(0)
		r.Calls.After(answered, func() {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: path, Status: 400, Times: -1})
		})

		plan, err := r.Host.Plan(t.Context(), proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
		if err == nil {
			_, err = plan.Digest()
		}

		later, _ := r.Calls.Since(before + answered)
		if !slices.Contains(later, path) {
			if answered == 0 || err != nil {
				t.Errorf("after %d answers: got %v, want a plan that has read the configuration", answered, err)
			}
			return
		}
		if err == nil {
			t.Errorf("after %d answers: got a digest for %s", answered, proxmoxtest.FormatPlan(plan))
		}
	}
}
