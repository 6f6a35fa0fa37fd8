package proxmox_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// eachOnGuest runs a test for each class and type of guest.
func eachOnGuest(t *testing.T, test func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind)) {
	t.Helper()
	for _, class := range op.Orderable() {
		if !class.ActsOnGuest() {
			continue
		}
		for _, kind := range proxmoxtest.Kinds {
			if !proxmoxtest.ActsOn(class, kind) {
				continue
			}
			t.Run(fmt.Sprintf("%s of %s", class, kind), func(t *testing.T) { test(t, proxmoxtest.NewClassRig(t, true), class, kind) })
		}
	}
}

// A guest may move to another node after signing.
func TestEveryClassFollowsItsGuest(t *testing.T) {
	eachOnGuest(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		in := r.Fit(class, kind)
		if err := r.Sim.MoveGuest(107, "pve2"); err != nil {
			t.Fatal(err)
		}
		o := r.Order(in)
		if o.L.Node != "pve2" || !strings.HasPrefix(o.L.Request.Path, "/nodes/pve2/") {
			t.Errorf("announced: got %s to %s, want a request to pve2", o.L.Request.Path, o.L.Node)
		}
		o.Play().Want(t, "none", op.EffectDone)
		for _, e := range o.Deeds() {
			if e.Node != "pve2" {
				t.Errorf("effect: got %s on %s, want it on pve2", e.Kind, e.Node)
			}
		}
		if !o.Fulfilled() {
			t.Errorf("effects: got %v, want among them what a %s is for", o.Kinds(), class)
		}
	})
}

// Each obstacle, as read from the host, stops exactly the classes that it concerns. projections/audit checks which
// classes those are.
func TestObstacles(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	edit := func(key, value string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{key: value}) }
	}
	power := func(on bool) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) { r.Sim.PowerGuest(107, on) }
	}
	standing := map[string]struct {
		bring func(r *proxmoxtest.ClassRig)
		any   []class.Condition // what does not hold then
		says  string
	}{
		"locked": {
			edit("lock", "backup"),
			[]class.Condition{class.Unlocked, class.UnlockedOrAsleep},
			"lock: the guest is locked (backup): wait until the task that holds the lock has ended",
		},
		"protected": {
			edit("protection", "1"),
			[]class.Condition{class.Unprotected},
			"protection: the guest is protected; remove the protection first (",
		},
		"managed by HA": {
			func(r *proxmoxtest.ClassRig) { r.Sim.SetHA(107, "started") },
			[]class.Condition{class.OutsideHA, class.IdleInHA},
			"ha: the guest is managed by HA",
		},
		"running": {power(true), []class.Condition{class.Stopped, class.NotRunning}, "status: the guest is running"},
		"stopped": {
			power(false), []class.Condition{class.Running, class.Asleep}, "status: the guest is stopped, there is nothing to do",
		},
		"a template": {
			edit("template", "1"),
			[]class.Condition{class.NoTemplateToStart, class.NoTemplateToChange},
			"template: the guest is a template; ",
		},
	}
	for name, s := range standing {
		t.Run(name, func(t *testing.T) {
			held := 0
			eachOnGuest(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
				in := r.Fit(class, kind)
				if got := r.Obstacles(in); len(got) > 0 {
					t.Fatalf("before: got %q, want a guest that nothing is the matter with", got)
				}
				s.bring(r)
				got := r.Obstacles(in)
				if !slices.ContainsFunc(s.any, in.About().Requires) {
					if len(got) > 0 {
						t.Errorf("got %q, want %s to be no matter to the class", got, name)
					}
					return
				}
				held++
				if len(got) != 1 || !strings.HasPrefix(got[0], s.says) {
					t.Errorf("got %q, want one that says %q", got, s.says)
				}
			})
			if held == 0 {
				t.Error("it holds up no class")
			}
		})
	}
}

func TestLinkedClonesBlockDestroyAndRestore(t *testing.T) {
	const clone = "local:107/base-107-disk-5.qcow2/300/vm-300-disk-0.qcow2"
	eachOnGuest(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		if class != op.GuestDestroy && class != op.RestoreOverwrite {
			return
		}
		in := r.Fit(class, kind)
		key, base := "scsi5", "local:107/base-107-disk-5.qcow2"
		if kind == pvesim.LXC {
			key = "mp5"
		}
		r.Add(r.Sim.AddVolume(pvesim.Volume{VolID: base, Node: "pve1", VMID: 107, Size: 1 << 30, Content: "images", Format: "qcow2"}))
		r.Sim.EditGuest(107, map[string]string{"template": "1", key: base + ",size=1G"})
		if got := r.Obstacles(in); len(got) > 0 {
			t.Errorf("without clones: got %q, want none", got)
		}
		r.Neighbour(300, "pve1", pvesim.QEMU, map[string]string{"scsi5": clone})
		want := []string{
			"clones: other guests have disks that stand on its own (" + clone + "); delete those guests, or move their disks, first",
		}
		if got := r.Obstacles(in); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestForceDestroysRunningContainer(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	in := r.Fit(op.GuestDestroy, pvesim.LXC)
	r.Sim.PowerGuest(107, true)
	in.Params.Force = new(true)
	if got := r.Obstacles(in); len(got) > 0 {
		t.Errorf("got %q, want none", got)
	}
}

// The host would carry out some requests without quorum.
func TestQuorumIsRequired(t *testing.T) {
	cut := func(r *proxmoxtest.ClassRig) {
		r.Node("pve1", pvesim.NodeControl{Quorate: new(false)})
		r.Node("pve2", pvesim.NodeControl{Quorate: new(false)})
	}
	want := func(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent) {
		t.Helper()
		got := r.Obstacles(in)
		if !slices.ContainsFunc(got, func(why string) bool {
			return why == "quorum: the cluster has no quorum; nothing runs until it has one"
		}) {
			t.Errorf("%s on %s: got %q, want that nothing is launched until the cluster is quorate", in.Class, in.Target, got)
		}
	}
	eachOnGuest(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		in := r.Fit(class, kind)
		cut(r)
		want(t, r, in)
	})
	t.Run("volumes, backups and pools", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		all := r.Others()
		for _, in := range all {
			if got := r.Obstacles(in); len(got) > 0 {
				t.Fatalf("%s on %s, before: got %q, want none", in.Class, in.Target, got)
			}
		}
		cut(r)
		for _, in := range all {
			want(t, r, in)
		}
	})
}

// A node that is down causes an error or an obstacle, and its guests never count as missing.
func TestNodeMustBeUp(t *testing.T) {
	want := func(t *testing.T, r *proxmoxtest.ClassRig, in op.Intent) {
		t.Helper()
		seen, err := r.Host.Executors()[in.Class].Observe(t.Context(), host.Attempt{Nonce: proxmoxtest.Nonce, Number: 1, Intent: in})
		if err != nil {
			return
		}
		got := host.Obstacles(in, seen).Strings()
		if !slices.Contains(got, "node: pve1 is not online") {
			t.Errorf("%s on %s: got %q, want an error, or that the node is not online", in.Class, in.Target, got)
		}
	}
	down := func(r *proxmoxtest.ClassRig) {
		r.Conf.BaseURL = r.Conf.Nodes["pve2"]
		r.Host = r.Another(func(*proxmox.Config) {})
		r.Node("pve1", pvesim.NodeControl{Up: new(false)})
	}
	eachOnGuest(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		in := r.Fit(class, kind)
		down(r)
		want(t, r, in)
	})
	t.Run("volumes, backups and pools", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		all := r.Others()
		down(r)
		for _, in := range all {
			want(t, r, in)
		}
	})
}
