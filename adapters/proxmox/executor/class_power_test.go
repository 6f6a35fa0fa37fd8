package executor_test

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
)

// The host or its task refuses before it touches the guest, which proves that the launch had no effect.
func TestPowerRefusals(t *testing.T) {
	t.Parallel()
	off := false
	locked := func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{"lock": "backup"}) }
	power := func(on bool) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) { r.Sim.PowerGuest(107, on) }
	}
	moved := func(r *proxmoxtest.ClassRig) { _ = r.Sim.MoveGuest(107, "pve2") }
	template := func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{"template": "1"}) }
	noQuorum := func(r *proxmoxtest.ClassRig) { r.Node("pve1", pvesim.NodeControl{Quorate: &off}) }
	busy := func(path string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, Stage: cluster.StageLock, Text: "can't lock file '" + path + "' - got timeout"})
		}
	}
	const sync, task = "definite", "none"
	cases := []struct {
		name   string
		kind   pvesim.Kind
		class  op.Class
		before func(*proxmoxtest.ClassRig)
		where  string
		text   string
	}{
		{"machine locked", pvesim.QEMU, op.GuestStop, locked, task, "VM is locked (backup)"},
		{"machine locked", pvesim.QEMU, op.GuestShutdown, locked, task, "VM is locked (backup)"},
		{"machine locked", pvesim.QEMU, op.GuestReboot, locked, task, "VM is locked (backup)"},
		{"machine locked", pvesim.QEMU, op.GuestStart, locked, task, "VM is locked (backup)"},
		{"container locked", pvesim.LXC, op.GuestStop, locked, task, "CT is locked (backup)"},
		{"container locked", pvesim.LXC, op.GuestStart, locked, task, "CT is locked (backup)"},
		{"machine started by someone else", pvesim.QEMU, op.GuestStart, power(true), task, "VM 107 already running"},
		{"container started by someone else", pvesim.LXC, op.GuestStart, power(true), sync, "CT 107 already running"},
		{"machine stopped by someone else", pvesim.QEMU, op.GuestResume, power(false), sync, "VM 107 not running"},
		{
			"machine locked", pvesim.QEMU, op.GuestResume, func(r *proxmoxtest.ClassRig) {
				r.Sim.EditGuest(107, map[string]string{"lock": "migrate"})
			}, task, "VM is locked (migrate)",
		},
		{"machine stopped by someone else", pvesim.QEMU, op.GuestReboot, power(false), sync, "VM 107 not running"},
		{"container stopped by someone else", pvesim.LXC, op.GuestStop, power(false), sync, "CT 107 not running"},
		{"container stopped by someone else", pvesim.LXC, op.GuestShutdown, power(false), sync, "CT 107 not running"},
		{"container stopped by someone else", pvesim.LXC, op.GuestReboot, power(false), sync, "VM 107 not running"},
		{"machine migrated", pvesim.QEMU, op.GuestReboot, moved, sync, "unable to find configuration file for VM 107 on node 'pve1'"},
		{
			"machine migrated", pvesim.QEMU, op.GuestStart, moved, task,
			"Configuration file 'nodes/pve1/qemu-server/107.conf' does not exist",
		},
		{"container migrated", pvesim.LXC, op.GuestStop, moved, sync, "CT 107 not running"},
		{"container migrated", pvesim.LXC, op.GuestStart, moved, task, "Configuration file 'nodes/pve1/lxc/107.conf' does not exist"},
		{"machine made a template", pvesim.QEMU, op.GuestStart, template, task, "you can't start a vm if it's a template"},
		{"container made a template", pvesim.LXC, op.GuestStart, template, task, "you can't start a CT if it's a template"},
		{"machine's node without quorum", pvesim.QEMU, op.GuestStart, noQuorum, sync, "cluster not ready - no quorum?"},
		{"container's node without quorum", pvesim.LXC, op.GuestStart, noQuorum, sync, "cluster not ready - no quorum?"},
		{"machine's lock file held", pvesim.QEMU, op.GuestStop, busy("/var/lock/qemu-server/lock-107.conf"), task, "got timeout"},
		{"container's lock file held", pvesim.LXC, op.GuestStart, busy("/run/lock/lxc/pve-config-107.lock"), task, "got timeout"},
	}
	for _, c := range cases {
		t.Run(string(c.class)+" of a "+c.name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.Guest(c.kind, proxmoxtest.Powered(c.class))
				o := r.Order(proxmoxtest.GuestIntent(c.class, c.kind))
				e := o.PlayAfter(func() { c.before(r) })
				e.Want(t, c.where, op.EffectNone, c.text)
				if len(o.Kinds()) != 0 {
					t.Errorf("effects: got %v, want none", o.Kinds())
				}
			})
		})
	}
}

func TestPowerFindings(t *testing.T) {
	t.Parallel()
	fails := func(stage, text string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: stage, Text: text})
		}
	}
	nothing := func(*proxmoxtest.ClassRig) {}
	lost := func(r *proxmoxtest.ClassRig) {
		r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "POST", Path: "/nodes/*/*/107/**"})
	}
	forget := func(r *proxmoxtest.ClassRig) { r.Fault(cluster.Fault{Kind: cluster.TaskForget, VMID: 107}) }
	stop := func(r *proxmoxtest.ClassRig) { r.Sim.PowerGuest(107, false) }
	start := func(r *proxmoxtest.ClassRig) { r.Sim.PowerGuest(107, true) }
	pause := func(r *proxmoxtest.ClassRig) { r.Sim.PauseGuest(107) }
	restart := func(r *proxmoxtest.ClassRig) { stop(r); start(r) }
	migrate := func(r *proxmoxtest.ClassRig) { _ = r.Sim.MoveGuest(107, "pve2"); restart(r) } // a migration resets the uptime
	both := func(f ...func(*proxmoxtest.ClassRig)) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			for _, do := range f {
				do(r)
			}
		}
	}
	const deaf, stubborn = "VM quit/powerdown failed - got timeout", "container did not stop"
	const aborted, abortedChild = "received interrupt", "command 'lxc-stop -n 107 --nokill --timeout 60' failed: received interrupt"
	cases := []struct {
		name   string
		kind   pvesim.Kind
		class  op.Class
		before func(*proxmoxtest.ClassRig) // what is to go wrong
		after  func(*proxmoxtest.ClassRig) // between the task's end and the look
		want   op.Effect
		says   string
	}{
		{"stopped", pvesim.QEMU, op.GuestStop, nothing, nothing, op.EffectDone, "the guest is stopped"},
		{
			"stopped, and started by someone else since", pvesim.QEMU, op.GuestStop,
			nothing, start, op.EffectDone, "someone has started it again since",
		},
		{
			"said to be stopped, but is the same run", pvesim.QEMU, op.GuestStop,
			fails(cluster.StageAct, "OK"), nothing, op.EffectUnknown, "it was not stopped",
		},
		{
			"refuses to die", pvesim.QEMU, op.GuestStop,
			fails(cluster.StageAct, "VM still running - failed to terminate process"), nothing, op.EffectPartial, "it may still do so",
		},
		{"refuses to die, then stopped by someone else", pvesim.QEMU, op.GuestStop, lost, stop, op.EffectUnknown, "can't tell by whom"},
		{"request lost, restarted by someone else", pvesim.QEMU, op.GuestStop, lost, restart, op.EffectUnknown, "can't tell by whom"},
		{
			"request lost, migrated", pvesim.QEMU, op.GuestStop, lost, migrate,
			op.EffectUnknown, "can't tell whether it was stopped in between",
		},
		{"task forgotten", pvesim.QEMU, op.GuestStop, forget, nothing, op.EffectUnknown, "can't tell by whom"},
		{"task forgotten", pvesim.LXC, op.GuestStart, forget, nothing, op.EffectUnknown, "can't tell who started it"},
		{"deaf", pvesim.QEMU, op.GuestShutdown, fails(cluster.StageAct, deaf), nothing, op.EffectPartial, "it may still do so"},
		{"deaf at first", pvesim.QEMU, op.GuestShutdown, fails(cluster.StageAct, deaf), stop, op.EffectUnknown, "can't tell by whom"},
		{"deaf", pvesim.LXC, op.GuestShutdown, fails(cluster.StageAct, stubborn), nothing, op.EffectPartial, "it may still do so"},
		{"hung, task stopped", pvesim.QEMU, op.GuestShutdown, fails(cluster.StageAct, aborted), nothing, op.EffectPartial, "task was stopped"},
		{"hung, task stopped, then off", pvesim.LXC, op.GuestShutdown, fails(cluster.StageAct, abortedChild), stop, op.EffectPartial, "task was stopped"},
		{"hung, task stopped", pvesim.LXC, op.GuestReboot, fails(cluster.StageStop, abortedChild), nothing, op.EffectPartial, "task was stopped"},
		{"hung, task stopped, then off", pvesim.QEMU, op.GuestReboot, fails(cluster.StageStop, aborted), stop, op.EffectPartial, "task was stopped"},
		{"hung, task stopped", pvesim.QEMU, op.GuestStop, fails(cluster.StageAct, aborted), nothing, op.EffectUnknown, "killed or interrupted"},
		{
			"hung, task killed", pvesim.QEMU, op.GuestShutdown, fails(cluster.StageAct, "unexpected status"),
			nothing, op.EffectUnknown, "killed or interrupted",
		},
		{"deaf", pvesim.QEMU, op.GuestReboot, fails(cluster.StageStop, deaf), nothing, op.EffectPartial, "it may still do so"},
		{
			"deaf at first, migrated meanwhile", pvesim.QEMU, op.GuestReboot, fails(cluster.StageStop, deaf),
			migrate, op.EffectUnknown, "can't tell whether it was stopped in between",
		},
		{
			"down, and does not come up again", pvesim.LXC, op.GuestReboot,
			fails(cluster.StageUp, "startup for container '107' failed"), nothing, op.EffectPartial, "start it",
		},
		{"down, and its start fails", pvesim.QEMU, op.GuestReboot, func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{
				Kind: cluster.TaskFail, TaskType: "qmstart", Stage: cluster.StageAct, Text: "start failed: QEMU exited with code 1",
			})
		}, nothing, op.EffectPartial, "start it"},
		{"restarted by someone else, request lost", pvesim.LXC, op.GuestReboot, lost, restart, op.EffectUnknown, "can't tell by whom"},
		{
			"does not start", pvesim.QEMU, op.GuestStart, fails(cluster.StageAct, "start failed: QEMU exited with code 1"),
			nothing, op.EffectNone, "as it was before",
		},
		{"started, and gone down again", pvesim.LXC, op.GuestStart, nothing, stop, op.EffectDone, "stopped again since"},
		{"started by someone else, request lost", pvesim.QEMU, op.GuestStart, lost, start, op.EffectUnknown, "can't tell who started it"},
		{"request lost", pvesim.QEMU, op.GuestStart, lost, nothing, op.EffectUnknown, "as it was before"},
		{"started, with warnings", pvesim.QEMU, op.GuestStart, fails(cluster.StageEnd, "WARNINGS: 1"), nothing, op.EffectDone, "running"},
		{
			"said to have failed, but runs", pvesim.QEMU, op.GuestStart,
			fails(cluster.StageEnd, "start failed: QEMU exited with code 1"), nothing, op.EffectUnknown, "can't tell who started it",
		},
		{"reset", pvesim.QEMU, op.GuestReset, nothing, nothing, op.EffectDone, "the guest is running"},
		{
			"reset, and its process gives an error", pvesim.QEMU, op.GuestReset,
			fails(cluster.StageAct, "VM 107 qmp command 'system_reset' failed - client closed connection"),
			nothing, op.EffectPartial, "the guest may still have been reset",
		},
		{"reset, request lost", pvesim.QEMU, op.GuestReset, lost, nothing, op.EffectUnknown, "can't tell whether it was reset"},
		{"resumed", pvesim.QEMU, op.GuestResume, nothing, nothing, op.EffectDone, "the guest is running"},
		{
			"resumed, and paused by someone else since", pvesim.QEMU, op.GuestResume,
			nothing, pause, op.EffectDone, "paused or stopped again since",
		},
		{"resumed by someone else, request lost", pvesim.QEMU, op.GuestResume, lost, restart, op.EffectUnknown, "can't tell by whom"},
		{"paused, request lost", pvesim.QEMU, op.GuestResume, lost, nothing, op.EffectUnknown, "as it was before"},
		{
			"paused, and does not run on", pvesim.QEMU, op.GuestResume,
			fails(cluster.StageAct, "VM 107 qmp command 'cont' failed - Resetting the Virtual Machine is required"),
			nothing, op.EffectNone, "as it was before",
		},
		{
			"request lost, put under HA", pvesim.QEMU, op.GuestStop,
			both(lost, func(r *proxmoxtest.ClassRig) { r.Sim.SetHA(107, "started") }), nothing, op.EffectUnknown, "under HA",
		},
		{
			"passed on to HA", pvesim.QEMU, op.GuestStop,
			func(r *proxmoxtest.ClassRig) { r.Sim.SetHA(107, "started") }, nothing, op.EffectUnknown, "under HA",
		},
	}
	for _, c := range cases {
		t.Run(string(c.class)+" of a guest that is "+c.name+" ("+string(c.kind)+")", func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.Host.SyncTimeout = 50 * time.Millisecond
				r.Guest(c.kind, proxmoxtest.Powered(c.class))
				o := r.Order(proxmoxtest.GuestIntent(c.class, c.kind))
				c.before(r)
				upid, err := o.Launch(t.Context())
				c.after(r)
				e := o.Settle(upid, err)
				e.Want(t, proxmoxtest.LaunchKind(err), c.want, c.says)
			})
		})
	}
}

// Older records have no PID. The uptime alone can't show the restart of a guest that had just started, or if this machine's
// clock was set back.
func TestPowerDoubtfulUptime(t *testing.T) {
	for name, change := range map[string]func(r *proxmoxtest.ClassRig, o *proxmoxtest.Order){
		"just started": func(r *proxmoxtest.ClassRig, o *proxmoxtest.Order) {
			r.Sim.PowerGuest(107, false)
			r.Sim.PowerGuest(107, true)
			seen, err := o.X.Observe(r.T.Context(), o.A)
			r.Add(err)
			o.Announce(seen)
		},
		"clock set back": func(_ *proxmoxtest.ClassRig, o *proxmoxtest.Order) { o.L.At = o.L.At.Add(time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Guest(pvesim.LXC, proxmoxtest.Running)
			o := r.Order(proxmoxtest.GuestIntent(op.GuestStop, pvesim.LXC))
			change(r, o)
			o.L.Observed.PID = 0
			f, err := o.X.Probe(t.Context(), o.L, "", nil)
			if err != nil {
				t.Fatal(err)
			}
			proxmoxtest.WantEffect(t, f, op.EffectUnknown, 0)
		})
	}
}

// The PID shows whether a machine was restarted, even if it had just started.
func TestPowerByPID(t *testing.T) {
	for name, tt := range map[string]struct {
		ended   string // the task's end
		restart bool   // by someone else, since
		want    op.Effect
		says    string
	}{
		"does not obey":                      {"VM quit/powerdown failed - got timeout", false, op.EffectPartial, "it may still do so"},
		"the request was lost":               {"", false, op.EffectNone, "it was not stopped since"},
		"said to be down, but is the same":   {"OK", false, op.EffectUnknown, "it was not stopped"},
		"said to be down, and started since": {"OK", true, op.EffectDone, "started it again since"},
		"does not obey, and was restarted":   {"VM quit/powerdown failed - got timeout", true, op.EffectUnknown, "can't tell by whom"},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Guest(pvesim.QEMU)
			r.Sim.PowerGuest(107, true)
			o := r.Order(proxmoxtest.GuestIntent(op.GuestShutdown, pvesim.QEMU))
			if o.L.Observed.PID == 0 || o.L.Observed.Uptime > 5 {
				t.Fatalf("observed: got %+v, want a process that has just begun", o.L.Observed)
			}
			if tt.restart {
				r.Sim.PowerGuest(107, false)
				r.Sim.PowerGuest(107, true)
			}
			f, err := o.X.Probe(t.Context(), o.L, tt.ended, nil)
			if err != nil || f.Evidence.Effect != tt.want || !strings.Contains(strings.Join(f.Evidence.Reasons, "; "), tt.says) {
				t.Errorf("got %+v, %v; want %s, %q", f, err, tt.want, tt.says)
			}
		})
	}
}

// After a crash, this machine's clock may be an hour behind. Then the uptime proves nothing.
func TestPowerWithWrongClock(t *testing.T) {
	for name, back := range map[string]time.Duration{"right": 0, "an hour back": time.Hour} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Guest(pvesim.QEMU, proxmoxtest.Running)
			r.Shift.Store(int64(-2 * time.Hour))
			o := r.Order(proxmoxtest.GuestIntent(op.GuestStop, pvesim.QEMU))
			o.L.Observed.Uptime, o.L.Observed.PID = 1000, 0
			r.Sim.PowerGuest(107, false)
			r.Sim.PowerGuest(107, true)
			r.Shift.Store(int64(back))
			o.L.At = time.Now().Add(back - 2*time.Hour)
			f, err := o.X.Probe(t.Context(), o.L, "", nil)
			if err != nil {
				t.Fatal(err)
			}
			proxmoxtest.WantEffect(t, f, op.EffectUnknown, 0)
		})
	}
}

// A machine's reboot ends when the machine is down. Another task starts it again a little later.
func TestRebootWaitsForStart(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		r.Guest(pvesim.QEMU, proxmoxtest.Running)
		o := r.Order(proxmoxtest.GuestIntent(op.GuestReboot, pvesim.QEMU))
		start := r.Fault(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmstart", Stage: cluster.StageStart})
		upid, err := o.Launch(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		task := r.Task(upid)
		look := r.Hold("GET", "/nodes/pve1/qemu/107/status/current", "", cluster.PointReply)
		type answer struct {
			finding host.Finding
			err     error
		}
		answered := make(chan answer, 1)
		go func() {
			f, err := o.X.Probe(t.Context(), o.L, task.ExitStatus, task.Log)
			answered <- answer{f, err}
		}()
		select {
		case <-look.Reached(): // and it was down
		case a := <-answered:
			t.Fatalf("the guest was not looked at: %+v", a)
		}
		start.Release()
		look.Release()
		a := <-answered
		if a.err != nil {
			t.Fatal(a.err)
		}
		proxmoxtest.WantEffect(t, a.finding, op.EffectDone, 0)
	})
}

// Waking a hibernated machine changes its configuration.
func TestResumeHibernatedMachine(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		const memory = "local-lvm:vm-107-state-suspend-2026-11-23"
		r.Volume(pvesim.Volume{VolID: memory, VMID: 107, Size: 1 << 30})
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Lock, g.Config = "suspended", map[string]string{"vmstate": memory} })
		o := r.Order(proxmoxtest.GuestIntent(op.GuestResume, pvesim.QEMU))
		upid, err := o.Launch(t.Context())
		r.Task(upid)
		r.Sim.EditGuest(107, map[string]string{"vmstate": ""})
		o.Settle(upid, err).Want(t, "none", op.EffectDone, "the guest is running")
	})
}

// An order to stop a guest is for one run, even if the token may not read the node's clock.
func TestRunHasAStartWithoutTheNodesClock(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	in := r.Fit(op.GuestStop, pvesim.QEMU)
	r.Sim.AddRole("Blind", "Datastore.Audit")
	r.Sim.Grant("/nodes/pve1", "svc@pve", "Blind", true)
	if _, err := r.Host.NodeTime(t.Context(), "pve1"); err == nil {
		t.Fatal("the token may read the clock")
	}
	seen, _ := r.Look(in)
	began := time.Now().Unix() - seen.Uptime
	if run := signedop.ExpectSeen(in, seen, false).Run; run == nil || !run.Same(signedop.RunExpect{Started: began}) {
		t.Errorf("got %+v, want a run that began at %d", run, began)
	}
}
