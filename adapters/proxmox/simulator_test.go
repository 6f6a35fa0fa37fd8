package proxmox_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestSimDestroy(t *testing.T) {
	yes := true
	cases := []struct {
		name   string
		kind   pvesim.Kind
		typ    op.GuestType
		params op.Params
		change func(*pvesim.Guest)
	}{
		{"machine", pvesim.QEMU, op.QEMU, op.Params{}, func(*pvesim.Guest) {}},
		{"machine in a pool", pvesim.QEMU, op.QEMU, op.Params{Purge: &yes}, func(g *pvesim.Guest) { g.Pool = "team" }},
		{"machine under HA, with purge", pvesim.QEMU, op.QEMU, op.Params{Purge: &yes}, func(g *pvesim.Guest) { g.HA = "stopped" }},
		{"machine on the other node", pvesim.QEMU, op.QEMU, op.Params{}, func(g *pvesim.Guest) { g.Node = "pve2" }},
		{"container", pvesim.LXC, op.LXC, op.Params{}, func(*pvesim.Guest) {}},
		{
			"running container, with force", pvesim.LXC, op.LXC,
			op.Params{Force: &yes, Purge: &yes},
			func(g *pvesim.Guest) { g.Running = true },
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Guest(c.kind, c.change)
			l := r.Announce(c.typ, c.params)
			if l.Observed.Digest == "" || len(l.Observed.Volumes) != 2 || len(l.Observed.MACs) != 1 ||
				!l.Observed.Quorate || !l.Observed.NodeOnline {
				t.Errorf("observed: got %+v", l.Observed)
			}
			facts, err := r.Host.Facts(t.Context(), l.Target)
			if want := c.name == "machine in a pool"; err != nil || facts.Node != l.Node || (facts.Pool == "team") != want {
				t.Errorf("facts: got %+v, %v", facts, err)
			}
			upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
			if err != nil {
				t.Fatal(err)
			}
			task := r.Task(upid)
			if task.Phase != host.TaskEnded || task.ExitStatus != "OK" {
				t.Errorf("task: got %+v, want OK", task)
			}
			proxmoxtest.WantEffect(t, r.Probe(l, task), op.EffectDone, 0)
			if seen, err := r.Exec.Observe(t.Context(), proxmoxtest.LookingAt(l.Target)); err != nil || seen.Found {
				t.Errorf("afterwards: got %+v, %v, want not found", seen, err)
			}
			r.WantEffects(1, 2)
			r.WantOneRequest()
		})
	}
}

// Refusals before any work are definite and true.
func TestSimRefusals(t *testing.T) {
	cases := map[string]struct {
		kind   pvesim.Kind
		typ    op.GuestType
		change func(*pvesim.Guest)
		text   string
	}{
		"machine running":   {pvesim.QEMU, op.QEMU, func(g *pvesim.Guest) { g.Running = true }, "is running"},
		"machine under HA":  {pvesim.QEMU, op.QEMU, func(g *pvesim.Guest) { g.HA = "stopped" }, "HA resources"},
		"container running": {pvesim.LXC, op.LXC, func(g *pvesim.Guest) { g.Running = true }, "is running"},
		"container locked":  {pvesim.LXC, op.LXC, func(g *pvesim.Guest) { g.Lock = "backup" }, "CT is locked (backup)"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Guest(c.kind, c.change)
			_, err := proxmoxtest.Launch(t.Context(), r.Exec, r.Announce(c.typ, op.Params{}))
			if !host.IsDefinite(err) || !strings.Contains(fmt.Sprint(err), c.text) {
				t.Errorf("got %v, want a definite error with %q", err, c.text)
			}
			r.WantEffects(0, 0)
			r.WantOneRequest()
		})
	}
}

// The guest changes between observation and launch.
func TestSimLateRefusals(t *testing.T) {
	cases := map[string]struct {
		do   func(*proxmoxtest.Rig)
		text string
	}{
		"migrated":           {func(r *proxmoxtest.Rig) { _ = r.Sim.MoveGuest(107, "pve2") }, "does not exist"},
		"destroyed":          {func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107) }, "does not exist"},
		"protected":          {func(r *proxmoxtest.Rig) { r.Sim.EditGuest(107, map[string]string{"protection": "1"}) }, "protection mode"},
		"started":            {func(r *proxmoxtest.Rig) { r.Sim.PowerGuest(107, true) }, "is running"},
		"right taken away":   {func(r *proxmoxtest.Rig) { r.Sim.Revoke("/vms", "svc@pve") }, "VM.Allocate"},
		"user disabled":      {func(r *proxmoxtest.Rig) { r.Sim.DisableUser("svc@pve", true) }, "401"},
		"the node is down":   {func(r *proxmoxtest.Rig) { off := false; r.Node("pve1", pvesim.NodeControl{Up: &off}) }, "not sent"},
		"its daemon is down": {func(r *proxmoxtest.Rig) { r.Node("pve1", pvesim.NodeControl{Daemon: cluster.Refusing}) }, "595"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Guest(pvesim.QEMU)
			l := r.Announce(op.QEMU, op.Params{})
			c.do(r)
			before, _ := r.Effects()
			_, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
			if !host.IsDefinite(err) || !strings.Contains(fmt.Sprint(err), c.text) {
				t.Errorf("got %v, want a definite error with %q", err, c.text)
			}
			if after, _ := r.Effects(); after != before {
				t.Errorf("guests destroyed by the launch: got %d, want none", after-before)
			}
		})
	}
}

func TestSimFollowsAMigratedGuest(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	r.Guest(pvesim.QEMU)
	if err := r.Sim.MoveGuest(107, "pve2"); err != nil {
		t.Fatal(err)
	}
	l := r.Announce(op.QEMU, op.Params{})
	upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
	if err != nil || l.Node != "pve2" {
		t.Fatalf("got %v on %s, want pve2", err, l.Node)
	}
	proxmoxtest.WantEffect(t, r.Probe(l, r.Task(upid)), op.EffectDone, 0)
	r.WantEffects(1, 2)
}

// Without a launch's answer, the error is ambiguous, the request was sent once, and the probe is right.
func TestSimAmbiguousLaunches(t *testing.T) {
	cases := map[string]struct {
		fault cluster.Fault
		done  bool
	}{
		"lost with all it would have done": {cluster.Fault{Kind: cluster.FaultCut}, false},
		"reply lost":                       {cluster.Fault{Kind: cluster.FaultCut, After: true}, true},
		"596 and not executed":             {cluster.Fault{Kind: cluster.FaultAnswer, Status: 596, Reason: "Connection timed out"}, false},
		"596 and executed": {
			cluster.Fault{Kind: cluster.FaultAnswer, Status: 596, Reason: "Connection timed out", After: true}, true,
		},
		"502 and executed": {
			cluster.Fault{Kind: cluster.FaultAnswer, Status: 502, Reason: "Bad Gateway", Body: proxmoxtest.Page, After: true}, true,
		},
		"503 with data null, executed": {
			cluster.Fault{Kind: cluster.FaultAnswer, Status: 503, Reason: "Service Unavailable", Body: `{"data":null}`, After: true}, true,
		},
		"empty 200, executed":      {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, Reason: "OK", After: true}, true},
		"malformed UPID":           {cluster.Fault{Kind: cluster.FaultBadUPID, Text: "UPID:pve1:1:2:3"}, true},
		"the task can't be listed": {cluster.Fault{Kind: cluster.FaultActiveLock}, true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Guest(pvesim.QEMU)
			l := r.Announce(op.QEMU, op.Params{})
			c.fault.Method, c.fault.Path = "DELETE", proxmoxtest.GuestPath
			in := r.Fault(c.fault)
			upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
			if err == nil || host.IsDefinite(err) {
				t.Errorf("got %q, definite %v, %v, want an ambiguous error", upid, host.IsDefinite(err), err)
			}
			if in.Hits() != 1 {
				t.Errorf("the fault struck %d times, want once", in.Hits())
			}
			f := r.Probe(l, host.Task{})
			if c.done {
				proxmoxtest.WantEffect(t, f, op.EffectDone, 0)
				r.WantEffects(1, 2)
			} else {
				proxmoxtest.WantEffect(t, f, op.EffectNone, 0)
				r.WantEffects(0, 0)
			}
			r.WantOneRequest()
		})
	}
}

// Probes after a task that ended early, at every stage.
func TestSimTaskEndsEarly(t *testing.T) {
	off := false
	cases := map[string]struct {
		kind     pvesim.Kind
		typ      op.GuestType
		prepare  func(*proxmoxtest.Rig)
		exit     string
		precedes bool
		want     op.Effect
		residue  int
	}{
		"machine locked": {
			pvesim.QEMU, op.QEMU, func(r *proxmoxtest.Rig) { r.Sim.EditGuest(107, map[string]string{"lock": "backup"}) },
			"VM is locked (backup)", true, op.EffectNone, 0,
		},
		"killed before its checks": {
			pvesim.QEMU, op.QEMU, proxmoxtest.Kill("check"), "unexpected status", false, op.EffectUnknown, 0,
		},
		"killed before the first volume": {
			pvesim.QEMU, op.QEMU, proxmoxtest.Kill("free:0"), "unexpected status", false, op.EffectUnknown, 0,
		},
		"killed between the volumes": {
			pvesim.QEMU, op.QEMU, proxmoxtest.Kill("free:1"), "unexpected status", false, op.EffectPartial, 0,
		},
		"killed after the volumes": {
			pvesim.QEMU, op.QEMU, proxmoxtest.Kill("zombie"), "unexpected status", false, op.EffectPartial, 0,
		},
		"killed with the config emptied": {
			pvesim.QEMU, op.QEMU, proxmoxtest.Kill("access"), "unexpected status", false, op.EffectPartial, 0,
		},
		"killed before the last step": {
			pvesim.QEMU, op.QEMU, proxmoxtest.Kill("unlink"), "unexpected status", false, op.EffectPartial, 0,
		},
		"container killed half-way": {
			pvesim.LXC, op.LXC, proxmoxtest.Kill("free:1"), "unexpected status", false, op.EffectPartial, 0,
		},
		"a volume of a machine is stuck":   {pvesim.QEMU, op.QEMU, proxmoxtest.Stick, "WARNINGS: 1", false, op.EffectDone, 1},
		"a volume of a container is stuck": {pvesim.LXC, op.LXC, proxmoxtest.Stick, "", false, op.EffectPartial, 0},
		"quorum lost": {
			pvesim.QEMU, op.QEMU, func(r *proxmoxtest.Rig) { r.Node("pve1", pvesim.NodeControl{Quorate: &off}) },
			"Permission denied", false, op.EffectPartial, 0,
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Guest(c.kind)
			l := r.Announce(c.typ, op.Params{})
			c.prepare(r)
			upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
			if err != nil {
				t.Fatal(err)
			}
			task := r.Task(upid)
			if task.Phase != host.TaskEnded || !strings.Contains(task.ExitStatus, c.exit) {
				t.Errorf("task: got %+v, want %q", task, c.exit)
			}
			if got := r.Exec.PrecedesEffect(task.ExitStatus); got != c.precedes {
				t.Errorf("%q precedes any effect: got %v, want %v", task.ExitStatus, got, c.precedes)
			}
			proxmoxtest.WantEffect(t, r.Probe(l, task), c.want, c.residue)
			r.WantOneRequest()
		})
	}
}

// The VMID is reused before the probe, which must not find the guest "still there".
func TestSimReusedVMID(t *testing.T) {
	for name, kinds := range map[string][2]pvesim.Kind{
		"by a machine":                  {pvesim.QEMU, pvesim.QEMU},
		"by a container":                {pvesim.QEMU, pvesim.LXC},
		"a container's, by a container": {pvesim.LXC, pvesim.LXC},
		"a container's, by a machine":   {pvesim.LXC, pvesim.QEMU},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Guest(kinds[0])
			typ := op.GuestType(kinds[0])
			l := r.Announce(typ, op.Params{})
			upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
			if err != nil {
				t.Fatal(err)
			}
			r.Guest(kinds[1]) // the same name and the same volume names
			f := r.Probe(l, r.Task(upid))
			if f.Evidence.Effect != op.EffectDone {
				t.Errorf("got %+v, want done", f)
			}
			if kinds[0] == kinds[1] && len(f.Residue) != 0 {
				t.Errorf("residue: got %q, the new guest's own volumes", f.Residue)
			}
			// Sending the announced request again would destroy the wrong guest.
			if _, err := proxmoxtest.Launch(t.Context(), r.Exec, l); err == nil || host.IsDefinite(err) {
				t.Errorf("second launch: got %v, want an ambiguous refusal", err)
			}
			r.WantOneRequest()
			r.WantEffects(1, 2)
		})
	}
}

// A token with rights only on the guest gets 403 when the guest is gone.
func TestSimRightsGoWithTheGuest(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Pool = "team" })
	r.Sim.Grant("/pool/team", "svc@pve", "Guests", true)
	l := r.Announce(op.QEMU, op.Params{})
	r.Sim.Revoke("/vms", "svc@pve")
	upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Exec.Observe(t.Context(), proxmoxtest.LookingAt(l.Target)); err == nil || !strings.Contains(err.Error(), "403") {
		t.Errorf("observe: got %v, want 403: what may not be read is not gone", err)
	}
	f := r.Probe(l, r.Task(upid))
	proxmoxtest.WantEffect(t, f, op.EffectDone, 0)
	if reasons := strings.Join(f.Evidence.Reasons, "; "); !strings.Contains(reasons, "VM.Config.Disk") {
		t.Errorf("reasons: got %s, want them to say that the volumes could not be looked for", reasons)
	}
}

func TestSimForgottenTask(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	r.Guest(pvesim.QEMU)
	l := r.Announce(op.QEMU, op.Params{})
	r.Fault(cluster.Fault{Kind: cluster.TaskForget, VMID: 107})
	upid, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
	if err != nil {
		t.Fatal(err)
	}
	if task := r.Task(upid); task.Phase != host.TaskForgotten {
		t.Errorf("got %+v, want forgotten", task)
	}
	proxmoxtest.WantEffect(t, r.Probe(l, host.Task{}), op.EffectDone, 0)
}

// The host carries out a waiting request although the client has gone.
func TestSimLateExecution(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	r.Guest(pvesim.QEMU)
	l := r.Announce(op.QEMU, op.Params{})
	held := r.Fault(cluster.Fault{
		Kind: cluster.FaultHold, Point: cluster.PointFork, Method: "DELETE", Path: proxmoxtest.GuestPath, ClientGone: true,
	})
	if _, err := proxmoxtest.Launch(t.Context(), r.Exec, l); err == nil || host.IsDefinite(err) {
		t.Errorf("got %v, want an ambiguous error", err)
	}
	proxmoxtest.WantEffect(t, r.Probe(l, host.Task{}), op.EffectNone, 0) // true of this moment alone
	held.Release()
	proxmoxtest.WantEffect(t, r.Probe(l, host.Task{}), op.EffectDone, 0)
	r.WantOneRequest()
}
