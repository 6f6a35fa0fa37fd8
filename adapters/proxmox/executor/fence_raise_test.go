package executor_test

import (
	"context"
	"errors"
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

// After a confirmed fence a request has no effect, wherever it was inside the host, and the probe may conclude that.
func TestFenceStopsALateRequest(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		for name, point := range map[string]string{
			"not yet read":                  cluster.PointArrival,
			"waiting for pvedaemon":         cluster.PointQueue,
			"authenticated, not yet forked": cluster.PointFork,
		} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				r := proxmoxtest.NewAttemptRig(t)
				r.Guest(kind)
				a, l := r.AttemptBy(r.Exec, op.GuestType(kind), 1)
				held := r.Fault(cluster.Fault{Kind: cluster.FaultHold, Method: "DELETE", Point: point, ClientGone: true})
				_, err := r.Exec.Launch(t.Context(), a, l)
				proxmoxtest.WantKind(t, err, "ambiguous")
				if s := r.Tasks(l); len(s.UPIDs) != 0 || !s.Complete {
					t.Errorf("tasks before the fence: got %+v, want none, complete", s)
				}
				f := r.Fence(l)
				proxmoxtest.WantFence(t, f, true, false, "through another node",
					"itself shows the token as void", "protection was set", "no task")
				r.WantToken(l, "dead")
				held.Release()
				r.WantEffects(0, 0)
				proxmoxtest.WantEffect(t, r.Probe(proxmoxtest.Fenced(l, f), host.Task{}), op.EffectNone, 0)
				if s := r.Tasks(l); len(s.UPIDs) != 0 || !s.Complete {
					t.Errorf("tasks after the fence: got %+v, want none, complete", s)
				}
				// Without the fence's change, the guest doesn't look untouched.
				proxmoxtest.WantEffect(t, r.Probe(l, host.Task{}), op.EffectUnknown, 0)

				asked := len(r.Writes())
				again := r.Fence(l)
				proxmoxtest.WantFence(t, again, true, false)
				if again.Digest != f.Digest || len(r.Writes()) != asked {
					t.Errorf("again: got digest %s and %q, want %s and no further write", again.Digest, r.Writes()[asked:], f.Digest)
				}
			})
		}
	}
}

// The fence waits for a guest's node that is behind the others.
func TestFenceWaitsForANodeThatIsBehind(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	held := r.Late(l, a, cluster.PointQueue)
	r.Node("pve1", pvesim.NodeControl{Behind: new(true)})
	first := r.Hold("GET", proxmoxtest.TokenPath, "pve1", cluster.PointFork)
	got := r.StartFence(l)
	<-first.Reached()
	r.WantToken(l, "live") // as pve1 has it
	second := r.Hold("GET", proxmoxtest.TokenPath, "pve1", cluster.PointFork)
	first.Release() // reads what is old
	select {
	case f := <-got:
		t.Fatalf("got %+v while the node was behind", f)
	case <-second.Reached():
	}
	r.Node("pve1", pvesim.NodeControl{Behind: new(false)})
	second.Release()
	proxmoxtest.WantFence(t, <-got, true, false, "itself shows the token as void")
	held.Release()
	r.WantEffects(0, 0)
}

// The guest's node has no quorum, so no write reaches it and waiting requests run. The fence isn't confirmed.
func TestFenceOfANodeThatIsCutOff(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Host.SyncTimeout = 50 * time.Millisecond
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	held := r.Late(l, a, cluster.PointQueue)
	r.Node("pve1", pvesim.NodeControl{Quorate: new(false)})
	f := r.Fence(l)
	proxmoxtest.WantFence(t, f, false, false, "not known to refuse",
		"still shows the token as valid", "end of its lease", "has no quorum")
	if f.Digest != "" {
		t.Errorf("digest: got %s, want none: the guest was not protected", f.Digest)
	}
	held.Release()
	if _, volumes := r.Effects(); volumes != 2 {
		t.Errorf("volumes destroyed at the cut-off node: got %d, want 2: the test shows nothing", volumes)
	}
	r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
	s := r.Tasks(l)
	if len(s.UPIDs) != 1 {
		t.Fatalf("tasks: got %+v, want one", s)
	}
	// Nothing more can begin, but what has begun has finished.
	f = r.Fence(l)
	proxmoxtest.WantFence(t, f, true, false, "follow it: "+s.UPIDs[0])
	proxmoxtest.WantEffect(t, r.Probe(proxmoxtest.Fenced(l, f), r.Task(s.UPIDs[0])), op.EffectPartial, 0)
}

// One part of the fence fails.
func TestFenceParts(t *testing.T) {
	slowtest.OnlyInCI(t)
	inject := func(kind cluster.FaultKind, method, path string, status int, after bool) func(*proxmoxtest.Rig, *op.Launching) {
		return func(r *proxmoxtest.Rig, _ *op.Launching) {
			times := 1
			if !after {
				times = -1 // a fence that is raised again gets no further
			}
			r.Fault(cluster.Fault{Kind: kind, Method: method, Path: path, Status: status, After: after, Times: times})
		}
	}
	const config = proxmoxtest.GuestPath + "/config"
	cases := []struct {
		name            string
		do              func(*proxmoxtest.Rig, *op.Launching)
		confirmed, gone bool
		reason          string
		token           string
	}{
		{
			"expiry: lost, later found out", inject(cluster.FaultCut, "PUT", proxmoxtest.TokenPath, 0, false),
			false, false, "not known to refuse", "live",
		},
		{"expiry: answer lost", inject(cluster.FaultCut, "PUT", proxmoxtest.TokenPath, 0, true), true, false, "made void", "dead"},
		{"expiry: 596, written", inject(cluster.FaultAnswer, "PUT", proxmoxtest.TokenPath, 596, true), true, false, "made void", "dead"},
		{"expiry: 401", inject(cluster.FaultAnswer, "PUT", proxmoxtest.TokenPath, 401, false), false, false, "401", "live"},
		{"login: lost", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Restart(func(*proxmox.Config) {})
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "POST", Path: "/access/ticket", Times: -1})
		}, false, false, "log in as", "live"},
		{"login: wrong password", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Restart(func(c *proxmox.Config) { c.ServicePassword = "wrong" })
		}, false, false, "authentication failure", "live"},
		{"no password any more", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Restart(func(c *proxmox.Config) { c.ServiceUser, c.ServicePassword = "", "" })
		}, false, false, "give the password of writ@pve", "live"},
		{"another service user", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Sim.AddUser("writ2@pve", "pw")
			r.Sim.Grant("/vms", "writ2@pve", "WritService", true)
			r.Restart(func(c *proxmox.Config) { c.ServiceUser, c.ServicePassword = "writ2@pve", "pw" })
		}, false, false, "the service user is writ2@pve", "live"},
		{"the node has no URL of its own", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Restart(func(c *proxmox.Config) { c.BaseURL, c.Nodes = c.Nodes["pve2"], nil })
		}, false, false, "add its own URL", "dead"},
		{"the only URL is the node's", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Restart(func(c *proxmox.Config) { c.BaseURL, c.Nodes = c.Nodes["pve1"], nil })
		}, true, false, "there was no other to ask", "dead"},
		{
			"the other node is down", func(r *proxmoxtest.Rig, _ *op.Launching) {
				r.Node("pve2", pvesim.NodeControl{Up: new(false)})
			}, true, false, "there was no other to ask", "dead",
		},
		{"the guest's node is down", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Host.SyncTimeout = 20 * time.Millisecond
			r.Node("pve1", pvesim.NodeControl{Up: new(false)})
		}, false, false, "not known to refuse", ""},
		{"no node has quorum", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Host.SyncTimeout = 20 * time.Millisecond
			r.Node("pve1", pvesim.NodeControl{Quorate: new(false)})
			r.Node("pve2", pvesim.NodeControl{Quorate: new(false)})
		}, false, false, "no node that has a quorum", "live"},
		{"the token was deleted", func(r *proxmoxtest.Rig, l *op.Launching) { r.DeleteToken(l) }, true, false, "made void", "dead"},
		{"the token was deleted, and the tombstone's answer is lost", func(r *proxmoxtest.Rig, l *op.Launching) {
			r.DeleteToken(l)
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "POST", Path: proxmoxtest.TokenPath, After: true})
		}, true, false, "made void", "dead"},
		{"the token was deleted, and the tombstone is lost", func(r *proxmoxtest.Rig, l *op.Launching) {
			r.Host.SyncTimeout = 50 * time.Millisecond
			r.DeleteToken(l)
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "POST", Path: proxmoxtest.TokenPath, Times: -1})
		}, false, false, "doesn't show the token yet", "absent"},

		{"protection: lost", inject(cluster.FaultCut, "PUT", config, 0, false), false, false, "could not be protected", "dead"},
		{"protection: answer lost", inject(cluster.FaultCut, "PUT", config, 0, true), true, false, "is protected", "dead"},
		{"protection: 596", inject(cluster.FaultAnswer, "PUT", config, 596, false), false, false, "596", "dead"},
		{
			"protection: no right", func(r *proxmoxtest.Rig, _ *op.Launching) {
				r.Sim.AddRole("WritService", "VM.Allocate")
			}, false, false, "VM.Config.Options on /vms/107", "dead",
		},
		{
			"protection: the guest is locked", func(r *proxmoxtest.Rig, _ *op.Launching) {
				r.Sim.EditGuest(107, map[string]string{"lock": "backup"})
			}, false, false, "locked", "dead",
		},
		{
			"protection: set already", func(r *proxmoxtest.Rig, _ *op.Launching) {
				r.Sim.EditGuest(107, map[string]string{"protection": "1"})
			}, true, false, "is protected", "dead",
		},
		{
			"the guest has changed but is the same", func(r *proxmoxtest.Rig, _ *op.Launching) {
				r.Sim.EditGuest(107, map[string]string{"cores": "3"})
			}, true, false, "is protected", "dead",
		},
		{
			"the guest has moved", func(r *proxmoxtest.Rig, _ *op.Launching) { _ = r.Sim.MoveGuest(107, "pve2") },
			true, false, "is protected", "dead",
		},
		{
			"the guest is gone", func(r *proxmoxtest.Rig, _ *op.Launching) { r.Sim.DestroyGuest(107) },
			false, true, "no guest to protect", "dead",
		},
		{
			"the VMID is another guest's", func(r *proxmoxtest.Rig, _ *op.Launching) {
				r.Sim.DestroyGuest(107)
				r.Guest(pvesim.QEMU)
			}, false, true, "another guest by now", "dead",
		},
		{
			"the VMID is a container's", func(r *proxmoxtest.Rig, _ *op.Launching) {
				r.Sim.DestroyGuest(107)
				r.Guest(pvesim.LXC)
			}, false, true, "no guest to protect", "dead",
		},
		{"half-way destroyed", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Sim.EditGuest(107, map[string]string{"lock": "destroyed"})
		}, false, false, "only root", "dead"},
		{"what it was told by has changed", func(r *proxmoxtest.Rig, _ *op.Launching) {
			r.Sim.EditGuest(107, map[string]string{"vmgenid": "0b9e0000-0000-4000-8000-000000000000"})
		}, false, false, "can't tell", "dead"},

		{
			"the tasks can't be read", inject(cluster.FaultAnswer, "GET", "/nodes/*/tasks", 596, false),
			false, false, "could not be searched", "dead",
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			held := r.Late(l, a, cluster.PointQueue)
			if strings.HasPrefix(c.name, "expiry") || strings.HasPrefix(c.name, "login") {
				r.Host.SyncTimeout = 50 * time.Millisecond
			}
			c.do(r, l)
			if strings.HasPrefix(c.name, "login") {
				r.Host.SyncTimeout = 50 * time.Millisecond
			}
			before, _ := r.Effects()
			f := r.Fence(l)
			proxmoxtest.WantFence(t, f, c.confirmed, c.gone, c.reason)
			if c.token != "" {
				r.WantToken(l, c.token)
			}
			if g, ok := r.Sim.Guest(107); ok && c.gone && g.Protection {
				t.Error("a guest that is not the announced one was protected")
			}
			if c.confirmed {
				held.Release()
				if after, _ := r.Effects(); after != before {
					t.Errorf("destroyed behind a confirmed fence: %d guests", after-before)
				}
			}
			if q := r.Raised(); q != "" {
				t.Errorf("the fence took back what holds: %s", q)
			}
		})
	}
}

// A process that was paused before it made its token continues after its successor's fence, and finds the tombstone.
func TestFenceBeforeTheTokenWasMade(t *testing.T) {
	for name, point := range map[string]string{"before it asked for the token": "", "its question on the way": cluster.PointArrival} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			paused := r.Exec
			var late <-chan error
			var held *cluster.InjectedFault
			if point != "" {
				held = r.Hold("POST", proxmoxtest.TokenPath, "", point)
				late = proxmoxtest.InBackground(t.Context(), paused, a, l)
				<-held.Reached()
			}
			r.Restart(func(*proxmox.Config) {})
			proxmoxtest.WantFence(t, r.Fence(l), true, false, "made void")
			r.WantToken(l, "dead")
			if point == "" {
				late = proxmoxtest.InBackground(t.Context(), paused, a, l)
			} else {
				held.Release()
			}
			proxmoxtest.WantKind(t, <-late, "another copy")
			r.WantEffects(0, 0)
			if r.Launches() != 0 {
				t.Errorf("mutating requests: got %q, want no launch", r.Writes())
			}
		})
	}
}

// With a shared token there is only the protection, and the reasons say what that means.
func TestFenceOfASharedToken(t *testing.T) {
	for name, c := range map[string]struct {
		role      []string
		protected bool
		reason    string
	}{
		"protected for now": {
			[]string{"VM.Audit", "VM.Allocate", "VM.Config.Disk", "VM.Config.Options"}, true, "a token that others use too",
		},
		"may not protect it":  {[]string{"VM.Audit", "VM.Allocate", "VM.Config.Disk"}, false, "give VM.Config.Options"},
		"may not even see it": {[]string{"VM.Allocate", "VM.Config.Options"}, false, "could not be read"},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewRig(t)
			r.Guest(pvesim.QEMU)
			l := r.Announce(op.QEMU, op.Params{})
			l.At = time.Now()
			held := r.Fault(cluster.Fault{
				Kind: cluster.FaultHold, Point: cluster.PointFork, Method: "DELETE", Path: proxmoxtest.GuestPath, ClientGone: true,
			})
			_, err := proxmoxtest.Launch(t.Context(), r.Exec, l)
			proxmoxtest.WantKind(t, err, "ambiguous")
			r.Sim.AddRole("Guests", c.role...)
			f := r.Fence(l)
			proxmoxtest.WantFence(t, f, false, false, c.reason) // protection is lifted one day
			held.Release()
			if c.protected {
				r.WantEffects(0, 0)
				r.Sim.AddRole("Guests", "VM.Audit", "VM.Config.Disk")
				proxmoxtest.WantEffect(t, r.Probe(proxmoxtest.Fenced(l, f), host.Task{}), op.EffectNone, 0)
			} else {
				r.WantEffects(1, 2) // so it was right not to be sure
			}
		})
	}
}

// The guest changes before the write that protects it. The host refuses the write, and the guest is read again.
func TestFenceLooksAgainAtAGuestThatChanges(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		for name, c := range map[string]struct {
			change               func(*proxmoxtest.Rig)
			confirmed, own, gone bool
		}{
			"by hand": {
				func(r *proxmoxtest.Rig) { r.Sim.EditGuest(107, map[string]string{"tags": "x"}) }, true, true, false,
			},
			"protected by hand": {
				func(r *proxmoxtest.Rig) { r.Sim.EditGuest(107, map[string]string{"protection": "1"}) }, true, false, false,
			},
			"destroyed": {func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107) }, false, false, true},
			"destroyed and replaced": {
				func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107); r.Guest(kind) }, false, false, kind == pvesim.QEMU,
			},
		} {
			t.Run(string(kind)+" "+name, func(t *testing.T) {
				r := proxmoxtest.NewAttemptRig(t)
				r.Guest(kind)
				_, l := r.AttemptBy(r.Exec, op.GuestType(kind), 1)
				held := r.Hold("PUT", "/nodes/*/*/107/config", "", cluster.PointFork)
				got := r.StartFence(l)
				<-held.Reached()
				c.change(r)
				held.Release()
				f := <-got
				proxmoxtest.WantFence(t, f, c.confirmed, c.gone)
				if (f.Protection != nil) != c.own {
					t.Errorf("the fence's own protection: got %+v, want one: %t", f.Protection, c.own)
				}
				if g, ok := r.Sim.Guest(107); ok && !c.confirmed && g.Protection {
					t.Error("a guest that is not known to be the announced one was protected")
				}
			})
		}
	}
}

// The fence waits for a destroy that already has the guest's lock.
func TestFenceWhileTheTaskRuns(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", After: true})
	task := r.Fault(cluster.Fault{Kind: cluster.TaskHold, VMID: 107, Stage: "free:1"})
	_, err := r.Exec.Launch(t.Context(), a, l)
	proxmoxtest.WantKind(t, err, "ambiguous")
	<-task.Reached()
	put := r.Hold("PUT", proxmoxtest.GuestPath+"/config", "", cluster.PointFork)
	got := r.StartFence(l)
	<-put.Reached()
	put.Release() // and waits for the lock
	task.Release()
	proxmoxtest.WantFence(t, <-got, false, true, "follow it: UPID:pve1:")
	r.WantEffects(1, 2)
}

// The fence uses the announced credential, not the configured one.
func TestFenceAfterTheModeChanged(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Sim.AddRole("Guests", "VM.Audit", "VM.Config.Disk", "VM.Allocate")
	r.Guest(pvesim.QEMU)
	shared := proxmoxtest.NewHost(t, r.Conf).Executors()[op.GuestDestroy]
	a, l := r.AttemptBy(shared, op.QEMU, 1)
	held := r.Fault(cluster.Fault{Kind: cluster.FaultHold, Method: "DELETE", Point: cluster.PointQueue, ClientGone: true})
	_, err := shared.Launch(t.Context(), a, l)
	proxmoxtest.WantKind(t, err, "ambiguous")
	if s := r.Tasks(l); s.Exact {
		t.Errorf("tasks: got %+v, want them not to be exact", s)
	}
	proxmoxtest.WantFence(t, r.Fence(l), false, false, "a token that others use too")
	r.WantWrites("DELETE /nodes/pve1/qemu/107", "POST /access/ticket", "PUT /nodes/pve1/qemu/107/config")
	held.Release()
	r.WantEffects(0, 0)
	// A launch with another credential is refused too.
	l.OpID = "ffffffffffffffffffff"
	_, err = r.Exec.Launch(t.Context(), a, l)
	proxmoxtest.WantKind(t, err, "definite")
}

// An announcement with another attempt's credential is refused.
func TestFenceRefusesAnotherAttemptsToken(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	_, l := r.Attempt(1)
	l.Attempt = 2
	if f, err := proxmoxtest.RaiseFence(t.Context(), r.Exec, l); err == nil {
		t.Errorf("fence: got %+v, want an error", f)
	}
	if s, err := r.Exec.FindTasks(t.Context(), l); err == nil {
		t.Errorf("tasks: got %+v, want an error", s)
	}
	r.WantWrites()
}

func TestFenceEndsWithItsContext(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	r.Late(l, a, cluster.PointQueue)
	r.Node("pve1", pvesim.NodeControl{Behind: new(true)})
	held := r.Hold("GET", proxmoxtest.TokenPath, "pve1", cluster.PointFork)
	ctx, cancel := context.WithCancel(t.Context())
	got := make(chan error, 1)
	go func() {
		_, err := proxmoxtest.RaiseFence(ctx, r.Exec, l)
		got <- err
	}()
	<-held.Reached()
	cancel()
	if err := <-got; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
	held.Release()
}

func TestFenceProtectsMachineWithoutUUID(t *testing.T) {
	for name, config := range map[string]map[string]string{
		"by its generation id": {"smbios1": "serial=1", "net0": ""}, "by its MAC address": {"smbios1": "", "vmgenid": ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			r.Sim.EditGuest(107, config)
			a, l := r.Attempt(1)
			held := r.Fault(cluster.Fault{Kind: cluster.FaultHold, Method: "DELETE", Point: cluster.PointFork, ClientGone: true})
			_, err := r.Exec.Launch(t.Context(), a, l)
			proxmoxtest.WantKind(t, err, "ambiguous")
			f := r.Fence(l)
			proxmoxtest.WantFence(t, f, true, false, "protection was set")
			held.Release()
			r.WantEffects(0, 0)
			proxmoxtest.WantEffect(t, r.Probe(proxmoxtest.Fenced(l, f), host.Task{}), op.EffectNone, 0)
		})
	}
}
