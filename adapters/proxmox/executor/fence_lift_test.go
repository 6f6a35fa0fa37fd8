package executor_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// onRecord returns a fence's event.
func onRecord(f host.Fence) *op.Fenced {
	return &op.Fenced{Header: op.Header{At: time.Now()}, VoidAt: f.VoidAt, Protection: f.Protection}
}

func wantLifting(t *testing.T, got host.Lifting, state host.LiftState, reason string) {
	t.Helper()
	if got.State != state || !strings.Contains(got.Reason, reason) {
		t.Errorf("got state %d (%s), want %d, and it says %q", got.State, got.Reason, state, reason)
	}
}

// After a lifted fence the guest has its old digest, so that an order that expects it still fits.
func TestALiftedFenceLeavesNoTrace(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		for name, line := range map[string]string{"no line before": "", "protection: 0 before": "0"} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				r := proxmoxtest.NewAttemptRig(t)
				r.Guest(kind)
				if line != "" {
					r.Sim.EditGuest(107, map[string]string{"protection": line})
				}
				typ := op.GuestType(kind)
				before := r.Digest(typ)
				_, l := r.AttemptBy(r.Exec, typ, 1)
				f := r.Fence(l)
				p := f.Protection
				if !f.Confirmed || f.VoidAt.IsZero() || p == nil || p.Before != before || p.After != f.Digest || p.Line != line {
					t.Fatalf("got %+v with protection %+v, want one from %s to %s", f, p, before, f.Digest)
				}
				wantLifting(t, r.Lift(l, onRecord(f), f.VoidAt.Add(time.Hour)), host.NotYet, "it is due at")
				if got := r.Digest(typ); got != f.Digest {
					t.Fatalf("lifted before its time: digest %s, want %s", got, f.Digest)
				}
				wantLifting(t, r.Lift(l, onRecord(f), f.VoidAt), host.Lifted, "as it was before")
				if got := r.Digest(typ); got != before {
					t.Errorf("digest: got %s, want that of before, %s", got, before)
				}
				asked := len(r.Writes())
				wantLifting(t, r.Lift(l, onRecord(f), f.VoidAt), host.Lifted, "as it was before")
				if len(r.Writes()) != asked {
					t.Errorf("again: got %q, want no further write", r.Writes()[asked:])
				}
			})
		}
	}
}

// A protection that may be someone else's stays.
func TestOnlyTheFencesOwnProtectionIsLifted(t *testing.T) {
	edit := func(set map[string]string) func(*proxmoxtest.Rig) {
		return func(r *proxmoxtest.Rig) { r.Sim.EditGuest(107, set) }
	}
	none := func(*proxmoxtest.Rig) {}
	cases := map[string]struct {
		before, after func(*proxmoxtest.Rig) // the fence
		state         host.LiftState
		reason        string
		protected     bool
	}{
		"protected by others before": {
			edit(map[string]string{"protection": "1"}), none, host.LeftToPeople,
			"nothing on record says that writ has protected the guest, so someone may want it protected. To remove the protection: qm set 107 --delete protection",
			true,
		},
		"changed by others since": {
			none, edit(map[string]string{"tags": "keep"}), host.LeftToPeople,
			"someone may want it protected. To remove the protection: qm set 107 --delete protection", true,
		},
		"the line was there, changed": {
			edit(map[string]string{"protection": "0"}), edit(map[string]string{"tags": "keep"}),
			host.LeftToPeople, "qm set 107 --protection 0", true,
		},
		"locked for now":       {none, edit(map[string]string{"lock": "backup"}), host.NotYet, "locked (backup)", true},
		"destroyed half-way":   {none, edit(map[string]string{"lock": "destroyed"}), host.LeftToPeople, "someone may want", true},
		"taken away by others": {none, edit(map[string]string{"protection": ""}), host.Lifted, "as it was before", false},
		"set to 0 by others":   {none, edit(map[string]string{"protection": "0"}), host.Lifted, "not protected any more", false},
		"destroyed by others":  {none, func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107) }, host.Lifted, "no such guest", false},
		"moved": {
			none, func(r *proxmoxtest.Rig) { _ = r.Sim.MoveGuest(107, "pve2") }, host.Lifted, "as it was before", false,
		},
		"another guest": {
			none, func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107); r.Guest(pvesim.QEMU) }, host.Lifted, "not protected any more", false,
		},
		"another guest, protected": {none, func(r *proxmoxtest.Rig) {
			r.Sim.DestroyGuest(107)
			r.Guest(pvesim.QEMU)
			r.Sim.EditGuest(107, map[string]string{"protection": "1"})
		}, host.LeftToPeople, "someone may want", true},
		"no service user is left": {none, func(r *proxmoxtest.Rig) {
			r.Restart(func(c *proxmox.Config) { c.ServiceUser, c.ServicePassword = "", "" })
		}, host.LeftToPeople, "no service user", true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			_, l := r.Attempt(1)
			c.before(r)
			f := r.Fence(l)
			if !f.Confirmed {
				t.Fatalf("got %+v, want a fence", f)
			}
			c.after(r)
			wantLifting(t, r.Lift(l, onRecord(f), f.VoidAt), c.state, c.reason)
			if g, _ := r.Sim.Guest(107); g.Protection != c.protected {
				t.Errorf("protected: got %t, want %t", g.Protection, c.protected)
			}
		})
	}
}

// With a shared token, and for a restore over a container, a person must remove the protection.
func TestAProtectionBehindNoWholeFenceIsLeftToPeople(t *testing.T) {
	for name, c := range map[string]struct {
		own    bool // the attempt has a token of its own
		intent op.Intent
		kind   pvesim.Kind
	}{
		"a shared token":             {false, proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU), pvesim.QEMU},
		"a shared token, container":  {false, proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.LXC), pvesim.LXC},
		"a restore over a container": {true, op.Intent{}, pvesim.LXC},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, c.own)
			var o *proxmoxtest.Order
			if c.own {
				o = r.Restore(c.kind)
			} else {
				r.Guest(c.kind)
				o = r.Order(c.intent)
			}
			f, err := proxmoxtest.RaiseFence(t.Context(), o.X, o.L)
			if err != nil {
				t.Fatal(err)
			}
			if f.Confirmed || !f.VoidAt.IsZero() || f.Protection != nil {
				t.Errorf("got %+v, want nothing that writ could take back", f)
			}
			if g, _ := r.Sim.Guest(107); !g.Protection {
				t.Error("the guest is not protected")
			}
		})
	}
}

// Another change right after the fence's write isn't recorded as the fence's.
func TestAConfigurationThatOthersHaveLeftIsNotTheFences(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	_, l := r.Attempt(1)
	put := r.Hold("PUT", proxmoxtest.GuestPath+"/config", "", cluster.PointFork)
	got := r.StartFence(l)
	<-put.Reached()
	read := r.Hold("GET", proxmoxtest.GuestPath+"/config", "", cluster.PointArrival)
	put.Release()
	<-read.Reached()
	r.Sim.EditGuest(107, map[string]string{"tags": "keep"})
	read.Release()
	f := <-got
	proxmoxtest.WantFence(t, f, true, false, "protection was set")
	if f.Protection != nil {
		t.Fatalf("got %+v, want none: the configuration is what others have left", f.Protection)
	}
	wantLifting(t, r.Lift(l, onRecord(f), f.VoidAt), host.LeftToPeople, "nothing on record says")
}

// After a lost answer the guest is read, and the write isn't repeated.
func TestLiftingWhoseAnswerIsLost(t *testing.T) {
	for name, after := range map[string]bool{"carried out": true, "lost on the way": false} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.LXC)
			_, l := r.AttemptBy(r.Exec, op.LXC, 1)
			f := r.Fence(l)
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "PUT", Path: "/nodes/*/lxc/107/config", After: after})
			asked := len(r.Writes())
			got, err := r.Exec.LiftFence(t.Context(), l, onRecord(f), f.VoidAt)
			if sent := len(r.Writes()) - asked; sent != 1 {
				t.Errorf("writes: got %q, want one", r.Writes()[asked:])
			}
			if !after {
				if err == nil {
					t.Errorf("got %+v, want an error: the fate of the write is unknown", got)
				}
				got = r.Lift(l, onRecord(f), f.VoidAt)
			} else if err != nil {
				t.Fatal(err)
			}
			wantLifting(t, got, host.Lifted, "as it was before")
		})
	}
}

// A confirmed fence can be lifted even if the node refuses other reads. Otherwise the guest would silently stay protected.
func TestAWholeFenceCanBeTakenBack(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.LXC)
	_, l := r.AttemptBy(r.Exec, "lxc", 1)
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/time", Status: 596})
	if f := r.Fence(l); f.Confirmed && f.VoidAt.IsZero() {
		t.Errorf("got %+v: confirmed, and it is not known since when", f)
	}
}

// If the guest can't be read, nothing was sent, and a retry may come soon.
func TestLiftingAGuestThatCantBeRead(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	_, l := r.Attempt(1)
	f := r.Fence(l)
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: proxmoxtest.GuestPath + "/config", Status: 596, Times: -1})
	if got, err := r.Exec.LiftFence(t.Context(), l, onRecord(f), f.VoidAt); !host.IsDefinite(err) {
		t.Errorf("got %+v and %v, want an error that says that nothing was sent", got, err)
	}
}

// A person replaces the fence's protection by their own while the fence is raised.
func TestReplacedProtectionIsNotTheFences(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	_, l := r.Attempt(1)
	put := r.Hold("PUT", proxmoxtest.GuestPath+"/config", "", cluster.PointFork)
	got := r.StartFence(l)
	<-put.Reached()
	read := r.Hold("GET", proxmoxtest.GuestPath+"/config", "", cluster.PointArrival)
	put.Release()
	<-read.Reached()
	r.Sim.EditGuest(107, map[string]string{"protection": ""})
	again := r.Hold("PUT", proxmoxtest.GuestPath+"/config", "", cluster.PointFork)
	read.Release()
	<-again.Reached()
	r.Sim.EditGuest(107, map[string]string{"protection": "1"})
	again.Release()
	f := <-got
	proxmoxtest.WantFence(t, f, true, false, "is protected")
	if f.Protection != nil {
		t.Errorf("got %+v, want none: people have protected the guest", f.Protection)
	}
}

// A person protects the guest right after the fence was lifted. The same call must not remove that protection.
func TestAProtectionThatPeopleSetAfterwards(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	_, l := r.Attempt(1)
	f := r.Fence(l)
	put := r.Hold("PUT", proxmoxtest.GuestPath+"/config", "", cluster.PointFork)
	got := make(chan host.Lifting, 1)
	go func() { got <- r.Lift(l, onRecord(f), f.VoidAt) }()
	<-put.Reached()
	read := r.Hold("GET", proxmoxtest.GuestPath+"/config", "", cluster.PointArrival)
	put.Release()
	<-read.Reached()
	r.Sim.EditGuest(107, map[string]string{"protection": "1"})
	read.Release()
	wantLifting(t, <-got, host.LeftToPeople, "the guest was protected again")
}

// The process dies at each step of a fence. Its successors recognise writ's own protection by the record and remove it, but
// never a person's.
func TestASuccessorKnowsWhoProtectedTheGuest(t *testing.T) {
	people := func(set map[string]string) func(*proxmoxtest.Rig) {
		return func(r *proxmoxtest.Rig) { r.Sim.EditGuest(107, set) }
	}
	none := func(*proxmoxtest.Rig) {}
	for name, c := range map[string]struct {
		before, after func(*proxmoxtest.Rig) // the write
		killed        int                    // right after the write, so many times
		own           bool
	}{
		"killed once":                            {none, none, 1, true},
		"killed twice":                           {none, none, 2, true},
		"people protected it before":             {people(map[string]string{"protection": "1"}), none, 2, false},
		"people changed something else since":    {none, people(map[string]string{"tags": "keep"}), 1, false},
		"people changed it since, killed before": {none, people(map[string]string{"tags": "keep"}), 2, false},
	} {
		for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				t.Parallel()
				r := proxmoxtest.NewAttemptRig(t)
				r.Guest(kind)
				_, l := r.AttemptBy(r.Exec, op.GuestType(kind), 1)
				before := r.Digest(op.GuestType(kind))
				c.before(r)
				plan, err := r.Exec.Fence(t.Context(), l, nil)
				if err != nil {
					t.Fatal(err)
				}
				recorded := onRecord(plan)
				var f host.Fence
				for i := range c.killed + 1 {
					if i == 1 {
						c.after(r)
					}
					if f, err = r.Exec.Fence(t.Context(), l, recorded); err != nil || !f.Confirmed {
						t.Fatalf("got %+v, %v, want a fence", f, err)
					}
				}
				lifted := r.Lift(l, onRecord(f), f.VoidAt)
				if got := r.Digest(op.GuestType(kind)) == before; got != c.own || (lifted.State == host.Lifted) != c.own {
					t.Errorf("got %+v, the guest as before: %t; want it lifted: %t", lifted, got, c.own)
				}
			})
		}
	}
}

// A container without a network has no identity, but its fence works too, also after a crash.
func TestFenceOfAContainerWithoutMarks(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.MACs = nil })
	_, l := r.AttemptBy(r.Exec, op.LXC, 1)
	f := r.Fence(l)
	proxmoxtest.WantFence(t, f, true, false, "protection was set")
	again, err := r.Exec.Fence(t.Context(), l, onRecord(f))
	if err != nil || !again.Confirmed {
		t.Errorf("again: got %+v, %v, want it to stand", again, err)
	}
	wantLifting(t, r.Lift(l, onRecord(f), f.VoidAt), host.Lifted, "as it was before")
}

// The service dies before it protects the guest, and a person does so much later.
func TestPeopleProtectAGuestLongAfterThePlan(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	_, l := r.Attempt(1)
	plan, err := r.Exec.Fence(t.Context(), l, nil)
	if err != nil {
		t.Fatal(err)
	}
	recorded := onRecord(plan)
	recorded.At = recorded.At.Add(-time.Hour)
	r.Sim.EditGuest(107, map[string]string{"protection": "1"})
	if f, err := r.Exec.Fence(t.Context(), l, recorded); err != nil || !f.Confirmed || f.Protection != nil {
		t.Errorf("got %+v, %v, want a fence that has not protected the guest itself", f, err)
	}
}
