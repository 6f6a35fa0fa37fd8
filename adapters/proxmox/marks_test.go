package proxmox_test

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

const machinePath = "/nodes/pve1/qemu/107"

var fullNotes = strings.Repeat("x", 8192)

func TestKeepWithoutLine(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		r := newBinRig(t)
		r.Guest(kind)
		r.Sim.EditGuest(107, map[string]string{"onboot": "1", "description": fullNotes})
		before := rawConfig(r, kind)
		do(r, op.GuestSetAside, kind, op.Params{})
		do(r, op.GuestKeep, kind, op.Params{LeaveProtected: new(true)}) // there is nothing to change
		do(r, op.GuestKeep, kind, op.Params{Autostart: new(true)})
		if now := rawConfig(r, kind); !maps.Equal(now, before) {
			t.Errorf("%s: got %v, want %v", kind, now, before)
		}
	}
}

func TestKeepGuestWhoseNotesGrew(t *testing.T) {
	for _, added := range []string{strings.Repeat("ж", 7900), fullNotes + "too long for the host"} {
		r := newBinRig(t)
		r.Guest(pvesim.QEMU)
		do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
		grown := added + "\n" + config(r, pvesim.QEMU)["description"]
		r.Sim.EditGuest(107, map[string]string{"description": grown})
		do(r, op.GuestKeep, pvesim.QEMU, op.Params{})
		want := added
		if strings.HasPrefix(added, fullNotes) {
			want = grown
		}
		if now := config(r, pvesim.QEMU); now["protection"] != "" || now["description"] != want {
			t.Errorf("got protection %q and %d bytes of notes, want none and %d", now["protection"], len(now["description"]), len(want))
		}
	}
}

// After a lost guest-set-aside, the keep only has to remove the fence's line. That write can get lost, too.
func TestLostKeepThatOnlyRemovesAFenceLine(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		r := newBinRig(t)
		r.Guest(kind)
		before, onlyLine := rawConfig(r, kind), op.Params{LeaveProtected: new(true)}
		for _, class := range []op.Class{op.GuestSetAside, op.GuestKeep} {
			lost := order(r, class, kind, map[op.Class]op.Params{op.GuestKeep: onlyLine}[class])
			if got := lost.effect(); got != op.EffectNone {
				t.Errorf("%s, %s that was never sent: got effect %s, want none", kind, class, got)
			}
			if f, err := lost.x.Fence(t.Context(), lost.l, nil); err != nil || !f.Confirmed || !readGuest(r, kind).Config.FenceLine {
				t.Fatalf("%s, fence of %s: got %+v, %v; want its line in the notes", kind, class, f, err)
			}
		}
		do(r, op.GuestKeep, kind, onlyLine)
		if now := rawConfig(r, kind); !maps.Equal(now, before) {
			t.Errorf("%s: got %v, want %v", kind, now, before)
		}
	}
}

// An older version has announced the keep, and died.
func TestKeepOfOlderVersionIsSettled(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	before := readGuest(r, pvesim.QEMU)
	do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	o := order(r, op.GuestKeep, pvesim.QEMU, op.Params{})
	o.l.Request.Query = url.Values{
		"delete": {"protection"}, "description": {"Kept by writ (1f2e3d4c)."}, "digest": {o.l.Observed.Digest},
	}.Encode()
	if got := o.effect(); got != op.EffectNone {
		t.Errorf("before the write: got %s", got)
	}
	r.AsRoot("PUT", machinePath+"/config?"+o.l.Request.Query)
	if got := o.effect(); got != op.EffectDone || readGuest(r, pvesim.QEMU).Config.Fingerprint != before.Config.Fingerprint {
		t.Errorf("after the write: got %s, want it done and the same fingerprint", got)
	}
}

// leavePending changes machine 107 while it runs, and shuts it down from inside.
func leavePending(r *proxmoxtest.Rig) {
	r.Sim.PowerGuest(107, true)
	r.AsRoot("PUT", machinePath+"/config?memory=4711&cores=3")
	r.Sim.PowerGuest(107, false)
}

func wantPending(r *proxmoxtest.Rig, said string) {
	r.T.Helper()
	if !strings.Contains(said, "pending changes (cores, memory)") || strings.Contains(said, "4711") {
		r.T.Errorf("got %q, want the options without their values", said)
	}
	if !strings.Contains(string(r.AsRoot("GET", machinePath+"/pending")), `"pending":"4711"`) {
		r.T.Error("the pending changes were applied")
	}
}

func TestPendingChangesAreAnObstacle(t *testing.T) {
	for _, class := range []op.Class{op.GuestSetAside, op.GuestKeep} {
		r := newBinRig(t)
		r.Guest(pvesim.QEMU)
		leavePending(r)
		o := order(r, class, pvesim.QEMU, op.Params{})
		why := host.QuickObstacles(o.a.Intent, o.l.Observed).Strings()
		if len(why) != 1 || !strings.HasPrefix(why[0], op.FieldPending+":") {
			t.Fatalf("%s: got %q", class, why)
		}
		wantPending(r, why[0])
		err := o.launch()
		if !host.IsDefinite(err) {
			t.Fatalf("%s: got %v, want it refused", class, err)
		}
		wantPending(r, err.Error())
		f, _ := o.x.Fence(t.Context(), o.l, nil)
		wantPending(r, strings.Join(f.Reasons, " "))
	}
}

func TestRunningMachineIsKeptWithItsPendingChanges(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	leavePending(r)
	r.Sim.PowerGuest(107, true)
	if o := do(r, op.GuestKeep, pvesim.QEMU, op.Params{}); o.l.Observed.Config.Pending != nil {
		t.Errorf("got %q, want no obstacle", o.l.Observed.Config.Pending)
	}
}

func TestDestroyAndFenceLeavePendingChangesAlone(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	leavePending(r)
	l, _, err := launch(r, pvesim.QEMU)
	if !host.IsDefinite(err) || !readGuest(r, pvesim.QEMU).Protection {
		t.Fatalf("got %v, want it refused and still protected", err)
	}
	wantPending(r, err.Error())
	r.Sim.EditGuest(107, map[string]string{"protection": ""})
	f, err := proxmoxtest.RaiseFence(t.Context(), r.Exec, l)
	if err != nil || f.Confirmed {
		t.Errorf("fence: got %+v, %v", f, err)
	}
	wantPending(r, strings.Join(f.Reasons, " "))
}

// The host answers each write with 500, after it has written.
func TestContainerWithUnpluggedDevice(t *testing.T) {
	for name, options := range map[string]map[string]string{
		"with a line":         {},
		"without an identity": {"description": fullNotes, "net0": ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBinRig(t)
			r.Guest(pvesim.LXC)
			options["dev0"] = "/dev/ttyUSB0"
			r.Sim.EditGuest(107, options)
			before := rawConfig(r, pvesim.LXC)
			do(r, op.GuestSetAside, pvesim.LXC, op.Params{})
			do(r, op.GuestKeep, pvesim.LXC, op.Params{})
			if now := rawConfig(r, pvesim.LXC); !maps.Equal(now, before) {
				t.Errorf("kept: got %v, want %v", now, before)
			}
			lost := order(r, op.GuestSetAside, pvesim.LXC, op.Params{})
			if f, err := lost.x.Fence(t.Context(), lost.l, nil); err != nil || !f.Confirmed || f.Digest == "" {
				t.Errorf("fence of a lost write: got %+v, %v", f, err)
			}
			do(r, op.GuestSetAside, pvesim.LXC, op.Params{})
			r.Fault(cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "DELETE", Path: "/nodes/pve1/lxc/107", Status: 500, Reason: "CT is locked (backup)",
			})
			if _, _, err := launch(r, pvesim.LXC); !host.IsDefinite(err) || !readGuest(r, pvesim.LXC).Protection {
				t.Errorf("refused destroy: got %v, want it protected again", err)
			}
			a, l := r.AttemptBy(r.Exec, op.LXC, 2, 1)
			upid, err := r.Exec.Launch(t.Context(), a, l)
			if err != nil {
				t.Fatal(err)
			}
			proxmoxtest.WantEffect(t, r.Probe(l, r.Task(upid)), op.EffectDone, 0)
		})
	}
}

func TestFenceSparesSuccessorOfContainerWithoutIdentity(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.LXC)
	r.Sim.EditGuest(107, map[string]string{"description": fullNotes, "net0": ""})
	do(r, op.GuestSetAside, pvesim.LXC, op.Params{})
	_, l := r.AttemptBy(r.Exec, op.LXC, 1)
	r.Sim.EditGuest(107, map[string]string{"protection": ""})
	r.AsRoot("POST", "/nodes/pve1/lxc/107/status/start") // stands for any task that can replace it
	if f, err := r.Exec.Fence(t.Context(), l, nil); err != nil || f.Confirmed || readGuest(r, pvesim.LXC).Protection {
		t.Errorf("got %+v, %v; want it left alone", f, err)
	}
}

// The machine gets a change that the attempt's token can't apply, and the host answers 400 after it has written.
func TestWriteThatHostAnswersWith400(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	o := order(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	r.Sim.EditGuest(107, map[string]string{"hotplug": "0"})
	r.Sim.PowerGuest(107, true)
	r.AsRoot("PUT", machinePath+"/config?delete=scsi1&force=1")
	r.Sim.PowerGuest(107, false)
	o.l.Request.Query = strings.Replace(o.l.Request.Query, o.l.Observed.Digest, readGuest(r, pvesim.QEMU).Digest, 1)
	o.l.Observed.Digest = readGuest(r, pvesim.QEMU).Digest
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: machinePath + "/pending", Status: 200, Body: `{"data":[]}`})
	if err := o.launch(); err != nil || o.effect() != op.EffectDone {
		t.Errorf("got %v and %v, want it set aside", err, config(r, pvesim.QEMU))
	}
	if !slices.ContainsFunc(r.Sim.Requests(), func(q pvesim.RequestRecord) bool { return q.Method == "PUT" && q.Status == 400 }) {
		t.Error("the host did not answer 400")
	}
}
