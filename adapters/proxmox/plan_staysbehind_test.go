package proxmox_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// If a node can't use a storage, a destroy leaves a machine's disk behind, and would stop half-way for a container.
func TestDisksOnUnusableStorage(t *testing.T) {
	cases := map[string]struct {
		do   func(*proxmoxtest.ClassRig)
		says string
	}{
		"disabled": {func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{
				ID: "nas", Type: "nfs", Server: "nas.example", Export: "/disks", Content: []string{"images", "rootdir"}, Disabled: true,
			})
		}, "storage nas is disabled"},
		"its server away": {func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{
				ID: "nas", Type: "nfs", Server: "nas.example", Export: "/disks", Content: []string{"images", "rootdir"}, Offline: true,
			})
		}, "storage nas is not active on node pve1"},
		"taken out of the configuration": {
			func(r *proxmoxtest.ClassRig) { r.Sim.RemoveStorage("nas") }, "storage nas is not defined any more",
		},
		"not for this node any more": {func(r *proxmoxtest.ClassRig) {
			r.Sim.AddStorage(pvesim.Storage{
				ID: "nas", Type: "nfs", Server: "nas.example", Export: "/disks",
				Content: []string{"images", "rootdir"}, Nodes: []string{"pve2"},
			})
		}, "storage nas is not defined for node pve1"},
	}
	for name, c := range cases {
		for _, kind := range proxmoxtest.Kinds {
			t.Run(name+", "+string(kind), func(t *testing.T) {
				r := proxmoxtest.NewClassRig(t, true)
				r.NAS()
				r.Guest(kind, func(g *pvesim.Guest) { g.Disks = []string{"local-lvm:1", "nas:1"} })
				g, _ := r.Sim.Guest(107)
				stays := g.Disks[1]
				in := proxmoxtest.GuestIntent(op.GuestDestroy, kind)
				whole := digestOf(t, r.Plan(in))
				c.do(r)
				p := r.Plan(in)
				if proxmoxtest.TakesAway(p, stays) || !proxmoxtest.TakesAway(p, g.Disks[0]) ||
					!strings.Contains(proxmoxtest.Remains(p, stays), "left behind: "+c.says) {
					t.Errorf("plan: got %s, want %s left behind, as %s", proxmoxtest.FormatPlan(p), stays, c.says)
				}
				if digestOf(t, p) == whole {
					t.Error("digest: got that of the plan in which the disk is taken away")
				}
				if kind == pvesim.LXC || name == "its server away" { // which may come back
					if !strings.Contains(p.Obstacles.String(), c.says) {
						t.Errorf("obstacles: got %q, want the storage", p.Obstacles)
					}
					return
				}
				if len(p.Obstacles) > 0 {
					t.Errorf("obstacles: got %q, want none", p.Obstacles)
				}
				e := r.Order(in).Play()
				if !strings.HasPrefix(e.Task.ExitStatus, "WARNINGS") || e.Effect != op.EffectDone {
					t.Errorf("got %+v, want it done with a warning", e)
				}
			})
		}
	}
}
