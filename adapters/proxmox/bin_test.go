package proxmox_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

const setAside = op.Nonce("1f2e3d4c5b6a79880716253443526170")

// newBinRig is a rig with the role for ops that put guests into the recycle bin.
func newBinRig(t *testing.T) *proxmoxtest.Rig {
	r := proxmoxtest.NewAttemptRig(t)
	r.AsRoot("POST", "/access/roles?roleid="+proxmox.DefaultAttemptRole+"-VM.Config.Options&privs=VM.Config.Options")
	return r
}

// An ordered is an announced op on guest 107 that puts it into the recycle bin, or keeps it.
type ordered struct {
	r *proxmoxtest.Rig
	x host.Executor
	a host.Attempt
	l *op.Launching
}

// order announces an op for the guest as it is.
func order(r *proxmoxtest.Rig, class op.Class, kind pvesim.Kind, p op.Params) *ordered {
	r.T.Helper()
	p.SetAside = cmp.Or(p.SetAside, string(setAside))
	if class == op.GuestSetAside {
		p.Day = "2027-01-06"
	}
	n := op.Nonce(fmt.Sprintf("%032x", time.Now().UnixNano()))
	o := &ordered{r: r, x: r.Host.Executors()[class], a: host.Attempt{
		Nonce: n, Number: 1, ExpiresAt: time.Now().Add(time.Hour), Intent: op.Intent{
			Class: class, Target: proxmoxtest.Target(op.GuestType(kind), 107), Params: p,
		},
	}}
	o.a.Intent.Params.Digest = strings.Repeat("0", 40)
	seen, err := o.x.Observe(r.T.Context(), o.a)
	if err != nil {
		r.T.Fatal(err)
	}
	o.a.Intent.Params.Digest = seen.Digest
	req, credential, err := o.x.Request(o.a, seen)
	if err != nil {
		r.T.Fatal(err)
	}
	o.l = &op.Launching{
		Header: op.Header{OpID: string(n[12:]), Nonce: n, Attempt: 1, Class: class, Target: o.a.Intent.Target, At: time.Now().UTC()},
		Node:   seen.Node, Credential: credential, Request: req, Observed: seen,
	}
	return o
}

func (o *ordered) launch() error {
	_, err := o.x.Launch(o.r.T.Context(), o.a, o.l)
	return err
}

func (o *ordered) effect() op.Effect {
	o.r.T.Helper()
	f, err := o.x.Probe(o.r.T.Context(), o.l, "", nil)
	if err != nil {
		o.r.T.Fatal(err)
	}
	return f.Evidence.Effect
}

// do runs an op that must succeed.
func do(r *proxmoxtest.Rig, class op.Class, kind pvesim.Kind, p op.Params) *ordered {
	r.T.Helper()
	o := order(r, class, kind, p)
	if err := o.launch(); err != nil || o.effect() != op.EffectDone {
		r.T.Fatalf("%s: got %v, effect %s", class, err, o.effect())
	}
	return o
}

// rawConfig returns a guest's configuration as it is stored.
func rawConfig(r *proxmoxtest.Rig, kind pvesim.Kind) map[string]string {
	r.T.Helper()
	var reply struct {
		Data map[string]any `json:"data"`
	}
	if err := json.Unmarshal(r.AsRoot("GET", fmt.Sprintf("/nodes/pve1/%s/107/config", kind)), &reply); err != nil {
		r.T.Fatal(err)
	}
	values := make(map[string]string)
	for name, value := range reply.Data {
		values[name] = fmt.Sprint(value)
	}
	return values
}

// config returns a guest's configuration without the digest, and without what an unset option means anyway.
func config(r *proxmoxtest.Rig, kind pvesim.Kind) map[string]string {
	r.T.Helper()
	values := rawConfig(r, kind)
	delete(values, "digest")
	for name, value := range values {
		if value == "0" || value == "" {
			delete(values, name)
		}
	}
	return values
}

func readGuest(r *proxmoxtest.Rig, kind pvesim.Kind) op.Observed {
	r.T.Helper()
	seen, err := r.Host.ReadGuest(r.T.Context(), proxmoxtest.Target(op.GuestType(kind), 107))
	if err != nil {
		r.T.Fatal(err)
	}
	return seen
}

func TestRecycleBinKeepsGuestsAsTheyWere(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		for name, options := range map[string]map[string]string{
			"plain": {}, "started at boot": {"onboot": "1"}, "with notes": {"description": "# of team web\n\n100 % theirs", "onboot": "0"},
			"with JSON": {"description": `{"owner": "web"}`}, "with blanks at the end": {"description": "\n a \r\n "},
			"with long notes": {"description": strings.Repeat("备", 5000)}, "with full notes": {"description": strings.Repeat("x", 8192)},
			"with an identity": {"description": "writ-id:" + strings.Repeat("0a", 16)},
		} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				r := newBinRig(t)
				r.Guest(kind)
				if kind == pvesim.QEMU { // which loses white space at the end
					options["description"] = strings.TrimRight(options["description"], " \r\n")
				}
				r.Sim.EditGuest(107, options)
				before := config(r, kind)
				first := readGuest(r, kind)
				o := do(r, op.GuestSetAside, kind, op.Params{})
				if strings.Contains(o.l.Request.Query, "theirs") {
					t.Errorf("the record has the guest's notes: %s", o.l.Request.Query)
				}
				seen, inBin, lines := readGuest(r, kind), config(r, kind), 1
				if name == "with full notes" {
					lines = 0
				}
				if !seen.Protection || inBin["onboot"] != "" ||
					strings.Count(inBin["description"], "recycle bin ("+string(setAside[:8])) != lines {
					t.Errorf("in the bin: got %v", inBin)
				}
				if strings.Count(inBin["description"], " (UTC) on. ") != lines {
					t.Errorf("the date names no zone: %q", inBin["description"])
				}
				if kind == pvesim.LXC && lines == 1 && seen.WritID == "" {
					t.Error("nothing distinguishes the container from a later one")
				}
				want := op.ConfigSeen{
					Fingerprint: first.Config.Fingerprint, StartedAtBoot: first.Config.Autostart,
					NotesFull: lines == 0, NotBackedUp: first.Config.NotBackedUp, Tags: first.Config.Tags,
				}
				want.Drives, want.FingerprintsWithoutEnv = seen.Config.Drives, first.Config.FingerprintsWithoutEnv
				if !reflect.DeepEqual(seen.Config, want) || first.Config.Autostart != (options["onboot"] == "1") {
					t.Errorf("in the bin: got %+v after %+v, want %+v", seen.Config, first.Config, want)
				}
				do(r, op.GuestKeep, kind, op.Params{})
				if now := config(r, kind); !maps.Equal(now, before) {
					t.Errorf("kept: got %v, want %v", now, before)
				}
				if now := readGuest(r, kind); now.Digest != first.Digest || !reflect.DeepEqual(now.Config, first.Config) {
					t.Errorf("kept: got %+v, want %+v", now, first)
				}
			})
		}
	}
}

func TestKeepLeavesProtectionAlone(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	do(r, op.GuestKeep, pvesim.QEMU, op.Params{LeaveProtected: new(true)})
	if now := config(r, pvesim.QEMU); now["protection"] != "1" || strings.Contains(now["description"], "recycle bin") {
		t.Errorf("got %v, want it kept and protected", now)
	}
}

// The guest changes after the desk has looked at it.
func TestRecycleBinTouchesOnlyItsGuest(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	o := order(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	r.Sim.EditGuest(107, map[string]string{"cores": "7"})
	if err := o.launch(); !host.IsDefinite(err) || config(r, pvesim.QEMU)["protection"] != "" {
		t.Errorf("got %v and %v, want the guest left alone", err, config(r, pvesim.QEMU))
	}
}

// The answer gets lost, and the host may have carried out the request or not. Afterwards a late copy changes nothing.
func TestLostAnswerAboutRecycleBin(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		lostAnswers(t, kind, "")
		t.Run("full notes", func(t *testing.T) { lostAnswers(t, kind, fullNotes) })
	}
}

func lostAnswers(t *testing.T, kind pvesim.Kind, notes string) {
	for _, class := range []op.Class{op.GuestSetAside, op.GuestKeep} {
		for _, after := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s of %s, carried out: %t", class, kind, after), func(t *testing.T) {
				r := newBinRig(t)
				r.Guest(kind)
				r.Sim.EditGuest(107, map[string]string{"description": notes})
				if class == op.GuestKeep {
					do(r, op.GuestSetAside, kind, op.Params{})
				}
				path := fmt.Sprintf("/nodes/pve1/%s/107/config", kind)
				r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "PUT", Path: path, After: after})
				o := order(r, class, kind, op.Params{})
				if err := o.launch(); err == nil || host.IsDefinite(err) {
					t.Fatalf("got %v, want an unknown outcome", err)
				}
				want := map[bool]op.Effect{false: op.EffectNone, true: op.EffectDone}[after]
				if got := o.effect(); got != want {
					t.Errorf("got effect %s, want %s", got, want)
				}
				if !after {
					f, err := o.x.Fence(t.Context(), o.l, nil)
					if err != nil || !f.Confirmed || f.Protection != nil || f.Digest == o.l.Observed.Digest {
						t.Fatalf("fence: got %+v, %v", f, err)
					}
					o.l.Observed.Digest = f.Digest
					if got := o.effect(); got != op.EffectNone {
						t.Errorf("behind the fence: got effect %s", got)
					}
				}
				late := order(r, class, kind, op.Params{})
				late.a.Intent.Params.Digest, late.l.Request, late.l.Observed = o.a.Intent.Params.Digest, o.l.Request, o.l.Observed
				before := rawConfig(r, kind)
				if err := late.launch(); err == nil || !maps.Equal(rawConfig(r, kind), before) {
					t.Errorf("a late copy: got %v and %v, want %v", err, rawConfig(r, kind), before)
				}
			})
		}
	}
}

// launch destroys guest 107, which is in the recycle bin.
func launch(r *proxmoxtest.Rig, kind pvesim.Kind) (*op.Launching, string, error) {
	r.T.Helper()
	a, l := r.AttemptBy(r.Exec, op.GuestType(kind), 1)
	upid, err := r.Exec.Launch(r.T.Context(), a, l)
	return l, upid, err
}

func TestDestroyFromRecycleBin(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		r := newBinRig(t)
		r.Guest(kind)
		do(r, op.GuestSetAside, kind, op.Params{})
		l, upid, err := launch(r, kind)
		if err != nil {
			t.Fatal(err)
		}
		writes := r.Writes()
		if n := len(writes); n < 2 || !strings.Contains(writes[n-2], "/config") || !strings.HasPrefix(writes[n-1], "DELETE") {
			t.Errorf("got %q, want the protection removed last", writes)
		}
		proxmoxtest.WantEffect(t, r.Probe(l, r.Task(upid)), op.EffectDone, 0)
	}
}

// The order names the node where the guest was put into the recycle bin.
func TestMigratedGuestIsDestroyedFromRecycleBin(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	if err := r.Sim.MoveGuest(107, "pve2"); err != nil {
		t.Fatal(err)
	}
	l, upid, err := launch(r, pvesim.QEMU)
	if err != nil || l.Target.Node != "pve1" || !strings.HasPrefix(upid, "UPID:pve2:") {
		t.Fatalf("ordered on %s: got %q, %v; want a task on pve2", l.Target.Node, upid, err)
	}
	proxmoxtest.WantEffect(t, r.Probe(l, r.Task(upid)), op.EffectDone, 0)
}

// Whatever becomes of the destroy, the guest is protected again unless it is gone.
func TestFailedDestroyLeavesGuestProtected(t *testing.T) {
	for name, c := range map[string]struct {
		fault cluster.Fault
		sent  bool
	}{
		"the host refuses to remove the protection": {
			cluster.Fault{Kind: cluster.FaultAnswer, Method: "PUT", Path: "/nodes/pve1/qemu/107/config", Status: 500, Reason: "no"}, false,
		},
		"the removal of the protection isn't heard": {
			cluster.Fault{Kind: cluster.FaultCut, Method: "PUT", Path: "/nodes/pve1/qemu/107/config"}, false,
		},
		"the answer to that is lost": {
			cluster.Fault{Kind: cluster.FaultCut, Method: "PUT", Path: "/nodes/pve1/qemu/107/config", After: true}, false,
		},
		"the host refuses the destroy": {
			cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "DELETE", Path: "/nodes/pve1/qemu/107",
				Status: 500, Reason: "VM 107 is running - destroy failed",
			}, true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBinRig(t)
			r.Guest(pvesim.QEMU)
			do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
			before := rawConfig(r, pvesim.QEMU)
			r.Fault(c.fault)
			_, _, err := launch(r, pvesim.QEMU)
			if !host.IsDefinite(err) {
				t.Errorf("got %v, want proof that nothing was destroyed", err)
			}
			sent := slices.ContainsFunc(r.Writes(), func(w string) bool { return strings.HasPrefix(w, "DELETE /nodes") })
			if sent != c.sent {
				t.Errorf("destroy sent: got %t in %q, want %t", sent, r.Writes(), c.sent)
			}
			if now := rawConfig(r, pvesim.QEMU); !maps.Equal(now, before) {
				t.Errorf("got %v, want it as it was in the bin: %v", now, before)
			}
		})
	}
}

// The service dies between the removal of the protection and the destroy.
func TestFenceProtectsGuestInRecycleBinForGood(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		r := newBinRig(t)
		r.Guest(kind)
		target := proxmoxtest.Target(op.GuestType(kind), 107)
		do(r, op.GuestSetAside, kind, op.Params{})
		_, l := r.AttemptBy(r.Exec, op.GuestType(kind), 1)
		r.Sim.EditGuest(107, map[string]string{"protection": ""})
		f, err := proxmoxtest.RaiseFence(t.Context(), r.Exec, l)
		if err != nil || !f.Confirmed || f.Protection == nil {
			t.Fatalf("fence: got %+v, %v; want it confirmed, with its write of the protection on record", f, err)
		}
		lifted, err := r.Exec.LiftFence(t.Context(), l, &op.Fenced{VoidAt: f.VoidAt, Protection: f.Protection}, time.Time{})
		if err != nil || lifted.State != host.LeftToPeople {
			t.Errorf("lift: got %+v, %v", lifted, err)
		}
		if seen, err := r.Host.ReadGuest(t.Context(), target); err != nil || !seen.Protection || seen.Digest != l.Observed.Digest {
			t.Errorf("got %+v, %v; want it as it was in the bin", seen, err)
		}
	}
}

// wantStarted checks which type of task has started or replaced guest 107 since a time; empty: none has.
func wantStarted(r *proxmoxtest.Rig, kind pvesim.Kind, since time.Time, task string) {
	r.T.Helper()
	got, err := r.Host.Started(r.T.Context(), proxmoxtest.Target(op.GuestType(kind), 107), host.Since{At: since})
	if err != nil || (got == "") != (task == "") || !strings.Contains(got, task) {
		r.T.Errorf("got %q, %v; want %q", got, err, task)
	}
}

func TestStartsWhileInRecycleBin(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	since := time.Now()
	wantStarted(r, pvesim.QEMU, since, "")
	r.AsRoot("POST", "/nodes/pve1/qemu/107/status/start")
	wantStarted(r, pvesim.QEMU, since, ":qmstart:107:")
	wantStarted(r, pvesim.QEMU, since.Add(time.Hour), "")
	if err := r.Sim.MoveGuest(107, "pve2"); err != nil {
		t.Fatal(err)
	}
	wantStarted(r, pvesim.QEMU, since, ":qmstart:107:")
	r.Node("pve1", pvesim.NodeControl{Up: new(bool)})
	if started, err := r.Host.Started(t.Context(), proxmoxtest.Target(op.QEMU, 107), host.Since{At: since}); err == nil {
		t.Errorf("with that node off: got %q, want an error", started)
	}
}

// A container without a network has nothing that distinguishes it from its successor, except the task that made it.
func TestSuccessorOfGuestInRecycleBinIsAnotherGuest(t *testing.T) {
	r := newBinRig(t)
	since := time.Now()
	r.AsRoot("POST", "/nodes/pve1/qemu?vmid=107")
	wantStarted(r, pvesim.QEMU, since, ":qmcreate:107:")
}

// A rollback changes nothing that identifies a container, or a machine without a generation ID.
func TestRolledBackGuestCountsAsReplaced(t *testing.T) {
	for kind, task := range map[pvesim.Kind]string{pvesim.QEMU: ":qmrollback:107:", pvesim.LXC: ":vzrollback:107:"} {
		r := newBinRig(t)
		r.Guest(kind)
		since := time.Now()
		r.Sim.AddSnapshot(107, "before", "")
		r.AsRoot("POST", fmt.Sprintf("/nodes/pve1/%s/107/snapshot/before/rollback", kind))
		wantStarted(r, kind, since, task)
	}
}

// People remove the protection of a guest in the recycle bin, and request its destruction again.
func TestAutostartOutlastsSecondStay(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		r := newBinRig(t)
		r.Guest(kind)
		r.Sim.EditGuest(107, map[string]string{"onboot": "1", "description": "of team web"})
		before, target := config(r, kind), proxmoxtest.Target(op.GuestType(kind), 107)
		do(r, op.GuestSetAside, kind, op.Params{})
		first, err := r.Host.ReadGuest(t.Context(), target)
		if err != nil {
			t.Fatal(err)
		}
		r.Sim.EditGuest(107, map[string]string{"protection": ""})
		again := op.Params{SetAside: "ff2e3d4c5b6a79880716253443526170"}
		do(r, op.GuestSetAside, kind, again)
		if seen, err := r.Host.ReadGuest(t.Context(), target); err != nil || seen.WritID != first.WritID {
			t.Errorf("%s: got %q, %v; want the identity %q that the new document expects", kind, seen.WritID, err, first.WritID)
		}
		do(r, op.GuestKeep, kind, again)
		if now := config(r, kind); !maps.Equal(now, before) {
			t.Errorf("%s: got %v, want %v", kind, now, before)
		}
	}
}

// The guest is started and stopped again in the seconds before its destroy.
func TestStartRightBeforeDestroyCounts(t *testing.T) {
	r := newBinRig(t)
	r.Guest(pvesim.QEMU)
	do(r, op.GuestSetAside, pvesim.QEMU, op.Params{})
	before := rawConfig(r, pvesim.QEMU)
	a, l := r.AttemptBy(r.Exec, op.QEMU, 1)
	a.OffSince = time.Now()
	r.AsRoot("POST", "/nodes/pve1/qemu/107/status/start")
	r.AsRoot("POST", "/nodes/pve1/qemu/107/status/stop")
	if _, err := r.Exec.Launch(t.Context(), a, l); !host.IsDefinite(err) || !strings.Contains(err.Error(), ":qmstart:107:") {
		t.Errorf("got %v, want that it was started", err)
	}
	if now := rawConfig(r, pvesim.QEMU); !maps.Equal(now, before) {
		t.Errorf("got %v, want it as it was in the bin: %v", now, before)
	}
}
