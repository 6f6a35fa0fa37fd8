//go:build slow || long

package simulation_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func TestAccountsFindBrokenPromises(t *testing.T) {
	guest := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}
	const nonce, first, second = "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e", "00000000000000000001", "00000000000000000002"
	destroyed := func(w *world, opID string, instance int) {
		w.note(cluster.Effect{Kind: cluster.GuestDestroyed, VMID: 100, Instance: instance, Tag: opID})
	}
	unknown := func(w *world) { w.failed(record{OpID: first, Effect: "unknown", Resolution: new(struct{})}) }
	// Another op removes the guest, and then the first one's request arrives.
	late := func(w *world, instance int) {
		const other, third = "00000000000000000000000000000000", "00000000000000000003"
		o := *w.sim.orders[nonce]
		w.sim.orders[other] = &o
		w.byOp[third] = &sent{opID: third, nonce: other, vmid: 100}
		destroyed(w, third, instance)
		w.pve.DestroyGuest(100)
		w.look()
		delete(w.swapped, "guest 100") // no others did it
		g := w.create(100)
		w.admitted(pvesim.Request{Tag: first})
		destroyed(w, first, g.Instance)
	}
	// Other people replace the guest, and then a backup's request arrives.
	lateBackup := func(w *world) pvesim.Guest {
		w.sim.orders[nonce].doc.Class = op.BackupOffline
		w.sim.step++
		w.pve.DestroyGuest(100)
		next := w.create(100)
		w.admitted(pvesim.Request{Tag: first})
		return next
	}
	for name, tt := range map[string]struct {
		happens func(w *world, instance int)
		want    string // empty if nothing is wrong
	}{
		"a late backup that its task refuses": {func(w *world, _ int) { lateBackup(w) }, ""},
		"a late backup of the next guest": {func(w *world, _ int) {
			next := lateBackup(w)
			w.note(cluster.Effect{Kind: cluster.BackupCreated, VMID: 100, Instance: next.Instance, Tag: first})
		}, "had no right"},
		"one effect on what was signed for": {func(w *world, i int) { destroyed(w, first, i) }, ""},
		"an effect without a launch": {
			func(w *world, i int) { destroyed(w, "00000000000000000009", i) }, "which was never launched",
		},
		"two attempts that both took effect": {func(w *world, i int) {
			destroyed(w, first, i)
			destroyed(w, second, i)
		}, "had two effects"},
		"an effect on another guest": {func(w *world, i int) { destroyed(w, first, i+1) }, "was signed for"},
		"an effect after an end without one": {func(w *world, i int) {
			w.failed(record{OpID: first, Effect: "none"})
			destroyed(w, first, i)
		}, "on record as without effect, and now"},
		"an end without effect after one": {func(w *world, i int) {
			destroyed(w, first, i)
			w.failed(record{OpID: first, Effect: "none"})
		}, "by the host's account it had one"},
		"a success before the effect": {func(w *world, _ int) {
			w.sim.succeeded(nonce, []byte(`{"op_id":"`+first+`","class":"guest-destroy"}`))
		}, "that did not happen"},
		"a request let in for another guest": {func(w *world, _ int) {
			w.byOp[first].announced = 1 << 30 // no others have touched it since
			w.pve.DestroyGuest(100)
			w.create(100)
			w.admitted(pvesim.Request{Tag: first})
		}, "was let in for"},
		"with one credential, late, when people had given it up": {func(w *world, i int) {
			w.shared = true
			unknown(w)
			late(w, i)
		}, ""},
		"late, and the op was not settled":  {func(w *world, i int) { w.shared = true; late(w, i) }, "was let in for"},
		"late with a credential of its own": {func(w *world, i int) { unknown(w); late(w, i) }, "was let in for"},
		"late, when people had said that it is none": {func(w *world, i int) {
			w.shared = true
			w.failed(record{OpID: first, Effect: "none", Resolution: new(struct{})})
			late(w, i)
		}, "was let in for"},
		"late, and not settled by people": {func(w *world, i int) {
			w.shared = true
			w.failed(record{OpID: first, Effect: "unknown"})
			late(w, i)
		}, "was let in for"},
		"given up, and it hits another guest while its own is there": {func(w *world, i int) {
			w.shared = true
			unknown(w)
			destroyed(w, first, i+1)
		}, "was signed for"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(1, nil)
				w := newWorld(s, false)
				defer w.pve.Close()
				g, _ := w.pve.Guest(100)
				s.orders[nonce] = &order{nonce: nonce, prize: guestThing(g.Instance)}
				s.orders[nonce].doc.Class, s.orders[nonce].doc.Target = op.GuestDestroy, guest
				for _, id := range []string{first, second} {
					w.byOp[id] = &sent{opID: id, nonce: nonce, vmid: 100}
				}
				tt.happens(w, g.Instance)
				got := strings.Join(s.failures, "; ")
				if (tt.want == "" && got != "") || !strings.Contains(got, tt.want) {
					t.Errorf("found: got %q, want %q", got, tt.want)
				}
			})
		})
	}
}

func TestSuccessNeedsEffect(t *testing.T) {
	const id = "00000000000000000001"
	later := func(w *world, do func()) {
		w.sim.step = w.byOp[id].announced + 1
		do()
	}
	for name, tt := range map[string]struct {
		class   op.Class
		happens func(w *world)
		want    bool
	}{
		"others stop it once the stop is announced": {op.GuestStop, func(w *world) { later(w, func() { w.power(100, false) }) }, true},
		"others had stopped it before that":         {op.GuestStop, func(w *world) { w.power(100, false) }, false},
		"others pause what is to be stopped":        {op.GuestStop, func(w *world) { later(w, func() { w.pve.PauseGuest(100) }) }, false},
		"others stop what is to be rebooted":        {op.GuestReboot, func(w *world) { later(w, func() { w.power(100, false) }) }, false},
		"others had shut it down before that":       {op.GuestShutdown, func(w *world) { w.power(100, false) }, false},
		"it is awake":                               {op.GuestResume, func(*world) {}, true},
		"it is paused as before":                    {op.GuestResume, func(w *world) { w.pve.PauseGuest(100) }, false},
		"others stop what is to be resumed":         {op.GuestResume, func(w *world) { later(w, func() { w.power(100, false) }) }, false},
		"others restart it, and stop it later": {
			op.GuestResume, func(w *world) { later(w, func() { w.power(100, false); w.power(100, true); w.power(100, false) }) }, true,
		},
		"others start what is to be started": {op.GuestStart, func(w *world) { later(w, func() { w.power(100, true) }) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(newSim(1, nil), false)
				defer w.pve.Close()
				w.power(100, true)
				g, _ := w.pve.Guest(100)
				o := &order{prize: guestThing(g.Instance)}
				o.doc.Class, o.doc.Target = tt.class, op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}
				w.byOp[id] = &sent{opID: id, vmid: 100, announced: 7}
				tt.happens(w)
				if got := w.done(o, id); got != tt.want {
					t.Errorf("%s has happened: got %t, want %t", tt.class, got, tt.want)
				}
			})
		})
	}
}

func TestOnlyAVoidInAnOldCopyMayDenyAnEffect(t *testing.T) {
	const voided = "it was voided" + op.NothingSent
	for name, tt := range map[string]struct {
		message, before    string
		inOldCopy, excused bool
	}{
		"a void in a copy that lacks the launch": {message: voided, before: op.TypeStarted, inOldCopy: true, excused: true},
		"a void in the copy that has launched":   {message: voided, before: op.TypeStarted},
		"a void in a copy that has the launch":   {message: voided, before: op.TypeLaunching, inOldCopy: true},
		"recovery in an old copy":                {message: "it crashed" + op.NothingSent, before: op.TypeStarted, inOldCopy: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(1, nil)
			original := newCopy(s, 0)
			s.host = newHost(s, false)
			s.host.effects = append(s.host.effects, &effect{of: &sent{opID: "1", by: &process{copy: original}}})

			told := story{sim: s, copy: original, before: tt.before}
			if tt.inOldCopy {
				told.copy = newCopy(s, 1)
			}
			told.without(record{OpID: "1", Message: tt.message})

			if excused := len(s.failures) == 0; excused != tt.excused {
				t.Errorf("%s: got the failures %q, want it excused: %t", name, s.failures, tt.excused)
			}
		})
	}
}
