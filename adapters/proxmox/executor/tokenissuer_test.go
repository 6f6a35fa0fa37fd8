package executor_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// All copies and versions of a ledger must use the same name.
func TestNameOfAnAttemptsToken(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	_, l := r.Attempt(7)
	if want := "writ@pve!w-9ba6e2d1a3bce4e3309374b07dc6ae96deabd9bd-7"; l.Credential != want {
		t.Errorf("credential: got %s, want %s", l.Credential, want)
	}
	if r.Host.Mode() != access.ModeAttempt {
		t.Errorf("mode: got %s, want %s", r.Host.Mode(), access.ModeAttempt)
	}
	for name, a := range map[string]host.Attempt{
		"number 0":     {Nonce: proxmoxtest.Nonce, Intent: op.Intent{Class: op.GuestDestroy, Target: l.Target}},
		"no nonce":     {Number: 1, Intent: op.Intent{Class: op.GuestDestroy, Target: l.Target}},
		"no number":    {Nonce: proxmoxtest.Nonce, Number: -1, Intent: op.Intent{Class: op.GuestDestroy, Target: l.Target}},
		"a huge count": {Nonce: proxmoxtest.Nonce, Number: 1e10, Intent: op.Intent{Class: op.GuestDestroy, Target: l.Target}},
	} {
		if _, cred, err := r.Exec.Request(a, l.Observed); err == nil {
			t.Errorf("%s: got credential %s, want an error", name, cred)
		}
	}
}

func TestAttemptDestroys(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(kind, func(g *pvesim.Guest) { g.Node = "pve2" })
			a, l := r.AttemptBy(r.Exec, op.GuestType(kind), 1)
			began := time.Now()
			upid, err := r.Exec.Launch(t.Context(), a, l)
			if err != nil {
				t.Fatal(err)
			}
			r.WantWrites("POST /access/ticket", "POST token 1", "PUT /access/acl", fmt.Sprintf("DELETE /nodes/pve2/%s/107", kind))
			for _, q := range r.Sim.Requests()[r.Asked:] {
				if isLogin := strings.HasSuffix(q.Path, "/access/ticket"); q.Node != "pve2" && !isLogin { // a ticket is valid at every node
					t.Errorf("%s %s went to %s, want the guest's node", q.Method, q.Path, q.Node)
				}
				if by := l.Credential; q.Method == "DELETE" && q.Auth != by {
					t.Errorf("the guest was destroyed as %s, want %s", q.Auth, by)
				}
			}
			expire, comment := r.Token(l)
			if left := time.Unix(expire, 0).Sub(began); left < 55*time.Second || left > 65*time.Second {
				t.Errorf("lease: got %s, want a minute", left)
			}
			for _, want := range []string{
				"op=" + l.OpID, "attempt=1", "target=" + string(kind) + "/107",
				"document_expires=" + a.ExpiresAt.UTC().Format(time.RFC3339),
			} {
				if !strings.Contains(comment, want) {
					t.Errorf("comment: got %q, want %q in it", comment, want)
				}
			}
			if strings.Contains(comment, string(proxmoxtest.Nonce)) || strings.Contains(l.Credential, string(proxmoxtest.Nonce)) {
				t.Error("the host was told the nonce")
			}
			task := r.Task(upid)
			proxmoxtest.WantEffect(t, r.Probe(l, task), op.EffectDone, 0)
			s := r.Tasks(l)
			if len(s.UPIDs) != 1 || s.UPIDs[0] != upid || !s.Exact || !s.Complete {
				t.Errorf("tasks: got %+v, want %s, exact and complete", s, upid)
			}
			r.WantEffects(1, 2)
			for _, e := range r.Sim.Effects()[r.Before:] {
				if e.Auth != l.Credential {
					t.Errorf("effect: got it by %s, want by %s", e.Auth, l.Credential)
				}
			}
			// There was no second login.
			r.Guest(kind)
			a, l = r.AttemptBy(r.Exec, op.GuestType(kind), 2, 1)
			if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
				t.Fatal(err)
			}
			if got := strings.Count(strings.Join(r.Writes(), " "), "ticket"); got != 1 {
				t.Errorf("logins: got %d, want 1", got)
			}
		})
	}
}

// Each step before the request fails in each way. The request isn't sent, and the error says what is proven.
func TestEachStepOfTheLaunchFails(t *testing.T) {
	cut := func(method, path string, after bool) func(*proxmoxtest.Rig) {
		return func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: method, Path: path, After: after})
		}
	}
	answer := func(method, path string, status int, after bool) func(*proxmoxtest.Rig) {
		return func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: method, Path: path, Status: status, After: after})
		}
	}
	// full makes the host refuse each time.
	full := func(method, path, text string) func(*proxmoxtest.Rig) {
		return func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: method, Path: path, Status: 500, Reason: text, Times: -1})
		}
	}
	const list, acl, rights = "/access/users/*/token", "/access/acl", "/access/permissions"
	cases := []struct {
		name string
		do   func(*proxmoxtest.Rig)
		kind string // of the error
		left string // what the host has of the token
		text string
	}{
		{
			"the node has no quorum", func(r *proxmoxtest.Rig) { r.Node("pve1", pvesim.NodeControl{Quorate: new(false)}) },
			"definite", "absent", "has no quorum",
		},
		{"the node's state: 596", answer("GET", "/cluster/status", 596, false), "definite", "absent", "/cluster/status"},
		{"login: lost", cut("POST", "/access/ticket", false), "definite", "absent", "log in as writ@pve"},
		{"login: answer lost", cut("POST", "/access/ticket", true), "definite", "absent", "log in as writ@pve"},
		{"login: an odd answer", func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "POST", Path: "/access/ticket", Status: 200,
				Body: `{"data":{"username":"writ@pve","ticket":"PVE:!tfa!x","NeedTFA":1}}`,
			})
		}, "definite", "absent", "second factor"},
		{
			"login: user disabled", func(r *proxmoxtest.Rig) { r.Sim.DisableUser(proxmoxtest.ServiceUser, true) },
			"definite", "absent", "401",
		},
		{"the register: 596", answer("GET", list, 596, false), "definite", "absent", "596"},
		{"the clock: 596", answer("GET", "/nodes/*/time", 596, false), "definite", "absent", "/time"},
		{"the clock: out of order", func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/time", Status: 200, Body: `{"data":{"time":12}}`,
			})
		}, "definite", "absent", "clock"},
		{"the token: lost", cut("POST", proxmoxtest.TokenPath, false), "definite", "dead", "lost"},
		{"the token: answer lost", cut("POST", proxmoxtest.TokenPath, true), "definite", "dead", "lost"},
		{"the token: 595", answer("POST", proxmoxtest.TokenPath, 595, false), "definite", "absent", "595"},
		{"the token: 596, not made", answer("POST", proxmoxtest.TokenPath, 596, false), "definite", "dead", "596"},
		{"the token: 596, made", answer("POST", proxmoxtest.TokenPath, 596, true), "definite", "dead", "596"},
		{"the token: 401", answer("POST", proxmoxtest.TokenPath, 401, false), "definite", "absent", "401"},
		{
			"the token: the host's file is full",
			full("POST", proxmoxtest.TokenPath, "generating token failed: unable to write '/etc/pve/user.cfg.tmp.8246' - File too large"),
			"definite", "absent", "File too large",
		},
		{
			"the token: no lock", full("POST", proxmoxtest.TokenPath,
				"generating token failed: cfs-lock 'file-user_cfg' error: got lock request timeout"),
			"definite", "absent", "lock request timeout",
		},
		{
			"the token: no quorum",
			full("POST", proxmoxtest.TokenPath, "generating token failed: cfs-lock 'file-user_cfg' error: no quorum!"),
			"definite", "absent", "no quorum",
		},
		{"the token: 500, from a proxy", answer("POST", proxmoxtest.TokenPath, 500, true), "definite", "dead", "500"},
		{
			"the right: the host's file is full",
			full("PUT", acl, "ACL update failed: unable to write '/etc/pve/user.cfg.tmp.8245' - File too large"),
			"definite", "dead", "File too large",
		},
		{"the token: empty 200, made", answer("POST", proxmoxtest.TokenPath, 200, true), "definite", "dead", "secret"},
		{"the token: 502, made", answer("POST", proxmoxtest.TokenPath, 502, true), "definite", "dead", "502"},
		{"the token: answer lost, and then the host is down", func(r *proxmoxtest.Rig) {
			cut("POST", proxmoxtest.TokenPath, true)(r)
			r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: proxmoxtest.TokenPath, Status: 596})
		}, "ambiguous", "live", "another copy"},
		{"the token: answer lost, and it can't be made void", func(r *proxmoxtest.Rig) {
			cut("POST", proxmoxtest.TokenPath, true)(r)
			answer("PUT", proxmoxtest.TokenPath, 595, false)(r)
		}, "definite", "live", "lost"},
		{"the right: lost", cut("PUT", acl, false), "definite", "dead", "acl"},
		{"the right: answer lost", cut("PUT", acl, true), "definite", "dead", "acl"},
		{"the right: 596, given", answer("PUT", acl, 596, true), "definite", "dead", "596"},
		{
			"the right: no such role", func(r *proxmoxtest.Rig) {
				r.Host = r.Another(func(c *proxmox.Config) { c.AttemptRole = "Nope" })
			}, "definite", "dead", "Nope",
		},
		{
			"the right: not the service user's to give",
			func(r *proxmoxtest.Rig) { r.Sim.Revoke("/vms", proxmoxtest.ServiceUser) }, "definite", "dead", "403",
		},
		{"the check: 596", answer("GET", rights, 596, false), "definite", "dead", "permissions"},
		{"the check: too little", func(r *proxmoxtest.Rig) { r.Sim.AddRole("WritAttempt") }, "definite", "dead", "lacks VM.Allocate"},
		{
			"the check: too much", func(r *proxmoxtest.Rig) {
				r.Sim.AddRole("WritAttempt", "VM.Allocate", "VM.Config.Options")
			}, "definite", "dead", "nothing else",
		},
		{
			"the guest has changed", func(r *proxmoxtest.Rig) { r.Sim.EditGuest(107, map[string]string{"cores": "3"}) },
			"definite", "dead", "has changed",
		},
		{
			"another guest has the VMID", func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107); r.Guest(pvesim.QEMU) },
			"definite", "dead", "has changed",
		},
		{"the guest is gone", func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107) }, "definite", "dead", "does not exist"},
		{"the request: 401", answer("DELETE", proxmoxtest.GuestPath, 401, false), "definite", "dead", "401"},
		{"the request: 595", answer("DELETE", proxmoxtest.GuestPath, 595, false), "definite", "dead", "595"},
		{"the request: running", func(r *proxmoxtest.Rig) { r.Sim.PowerGuest(107, true) }, "definite", "dead", "running"},
		{"the request: lost", cut("DELETE", proxmoxtest.GuestPath, false), "ambiguous", "live", "DELETE"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			c.do(r)
			r.Exec = r.Host.Executors()[op.GuestDestroy]
			before, _ := r.Effects()
			_, err := r.Exec.Launch(t.Context(), a, l)
			proxmoxtest.WantKind(t, err, c.kind)
			if !strings.Contains(fmt.Sprint(err), c.text) {
				t.Errorf("got %v, want it to say %q", err, c.text)
			}
			if want := strings.HasPrefix(c.name, "the request"); (r.Launches() > 0) != want {
				t.Errorf("mutating requests: got %q, want a launch: %v", r.Writes(), want)
			}
			if after, _ := r.Effects(); after != before {
				t.Errorf("destroyed by the launch: got %d guests, want none", after-before)
			}
			r.WantToken(l, c.left)
			// The process never retries.
			_, err = r.Exec.Launch(t.Context(), a, l)
			proxmoxtest.WantKind(t, err, "ambiguous")
		})
	}
}

// Two copies of a ledger don't interfere.
func TestCopyOfTheLedger(t *testing.T) {
	t.Run("the other has launched this attempt", func(t *testing.T) {
		r := proxmoxtest.NewAttemptRig(t)
		r.Guest(pvesim.QEMU)
		a, l := r.Attempt(1)
		copied := r.Another(func(*proxmox.Config) {}).Executors()[op.GuestDestroy]
		b, m := r.AttemptBy(copied, op.QEMU, 1)
		if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
			t.Fatal(err)
		}
		r.Guest(pvesim.QEMU)
		_, err := copied.Launch(t.Context(), b, m)
		proxmoxtest.WantKind(t, err, "another copy")
		r.WantEffects(1, 2)
	})
	t.Run("the other is ahead", func(t *testing.T) {
		r := proxmoxtest.NewAttemptRig(t)
		r.Guest(pvesim.QEMU)
		a, l := r.Attempt(2, 1)
		if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
			t.Fatal(err)
		}
		r.Guest(pvesim.QEMU)
		b, m := r.Attempt(1)
		_, err := r.Exec.Launch(t.Context(), b, m)
		proxmoxtest.WantKind(t, err, "another copy")
		r.WantEffects(1, 2)
	})
	t.Run("the other is two attempts ahead", func(t *testing.T) {
		r := proxmoxtest.NewAttemptRig(t)
		r.Guest(pvesim.QEMU)
		a, l := r.Attempt(2, 1)
		if _, err := r.Sim.AddToken(strings.TrimSuffix(l.Credential, "2")+"4", pvesim.Token{Expire: 1}); err != nil {
			t.Fatal(err)
		}
		_, err := r.Exec.Launch(t.Context(), a, l)
		proxmoxtest.WantKind(t, err, "another copy")
		r.WantWrites("POST /access/ticket")
	})
	for name, reply := range map[string]cluster.Fault{
		"both at once": {},
		"both at once, and the answer to the loser is lost": {Kind: cluster.FaultCut, After: true},
		"both at once, and the loser does not get the lock": {
			Kind: cluster.FaultAnswer, After: true, Status: 500,
			Reason: "generating token failed: cfs-lock 'file-user_cfg' error: got lock request timeout",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			copied := r.Another(func(*proxmox.Config) {}).Executors()[op.GuestDestroy]
			b, m := r.AttemptBy(copied, op.QEMU, 1)
			m.OpID = l.OpID // a machine that was cloned while it ran
			held := r.Hold("POST", proxmoxtest.TokenPath, "", cluster.PointArrival)
			loser := proxmoxtest.InBackground(t.Context(), r.Exec, a, l)
			<-held.Reached()
			if _, err := copied.Launch(t.Context(), b, m); err != nil {
				t.Fatal(err)
			}
			if reply.Kind != "" {
				reply.Method, reply.Path = "POST", proxmoxtest.TokenPath
				r.Fault(reply)
			}
			held.Release()
			proxmoxtest.WantKind(t, <-loser, "another copy")
			r.WantEffects(1, 2)
			if r.Launches() != 1 {
				t.Errorf("mutating requests: got %q, want one launch", r.Writes())
			}
		})
	}
}

// If an attempt failed before its token was made, the next one takes the name, so that an old copy of the ledger can't.
func TestMissingTokenOfAnEarlierAttempt(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	first, l := r.Attempt(1)
	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "POST", Path: "/access/ticket", Status: 595})
	_, err := r.Exec.Launch(t.Context(), first, l)
	proxmoxtest.WantKind(t, err, "definite")
	r.WantToken(l, "absent")
	a, m := r.Attempt(2, 1)
	if _, err := r.Exec.Launch(t.Context(), a, m); err != nil {
		t.Fatal(err)
	}
	r.WantToken(l, "dead")
	r.WantEffects(1, 2)
	_, err = r.Another(func(*proxmox.Config) {}).Executors()[op.GuestDestroy].Launch(t.Context(), first, l)
	proxmoxtest.WantKind(t, err, "another copy")
}

// After a failed destroy, the token's right stays, and the next attempt has its own.
func TestNextAttemptAfterAFailedDestroy(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Lock = "backup" })
	a, l := r.Attempt(1)
	upid, err := r.Exec.Launch(t.Context(), a, l)
	if err != nil {
		t.Fatal(err)
	}
	proxmoxtest.WantEffect(t, r.Probe(l, r.Task(upid)), op.EffectNone, 0)
	r.Sim.EditGuest(107, map[string]string{"lock": ""})
	b, m := r.Attempt(2, 1)
	upid2, err := r.Exec.Launch(t.Context(), b, m)
	if err != nil {
		t.Fatal(err)
	}
	if s := r.Tasks(l); len(s.UPIDs) != 1 || s.UPIDs[0] != upid {
		t.Errorf("tasks of the first: got %q, want %s", s.UPIDs, upid)
	}
	if s := r.Tasks(m); len(s.UPIDs) != 1 || s.UPIDs[0] != upid2 {
		t.Errorf("tasks of the second: got %q, want %s", s.UPIDs, upid2)
	}
	r.WantEffects(1, 2)
}

// The host refuses a request that waited beyond the lease.
func TestTokenDoesNotOutliveItsPurpose(t *testing.T) {
	cases := map[string]struct {
		do   func(*proxmoxtest.Rig)
		text string
	}{
		"the lease ends": {
			func(r *proxmoxtest.Rig) { r.Node("pve1", pvesim.NodeControl{Skew: new(2 * time.Minute)}) }, "401",
		},
		"the VMID is handed to another guest": {func(r *proxmoxtest.Rig) { r.Sim.DestroyGuest(107); r.Guest(pvesim.QEMU) }, "403"},
		"the service user loses its right":    {func(r *proxmoxtest.Rig) { r.Sim.Revoke("/vms", proxmoxtest.ServiceUser) }, "403"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			held := r.Hold("DELETE", proxmoxtest.GuestPath, "", cluster.PointQueue)
			done := proxmoxtest.InBackground(t.Context(), r.Exec, a, l)
			<-held.Reached()
			c.do(r)
			before, _ := r.Effects()
			held.Release()
			err := <-done
			proxmoxtest.WantKind(t, err, "definite")
			if !strings.Contains(fmt.Sprint(err), c.text) {
				t.Errorf("got %v, want %s", err, c.text)
			}
			if after, _ := r.Effects(); after != before {
				t.Errorf("destroyed by the launch: got %d guests, want none", after-before)
			}
		})
	}
}

// The read before every write replaces a rejected ticket.
func TestTicketIsReplaced(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"pve1", "pve2"} {
		r.Node(name, pvesim.NodeControl{Skew: new(3 * time.Hour)})
	}
	r.Guest(pvesim.QEMU)
	a, l = r.Attempt(2, 1)
	a.ExpiresAt = time.Now().Add(4 * time.Hour)
	if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
		t.Fatal(err)
	}
	if got := strings.Count(strings.Join(r.Writes(), " "), "ticket"); got != 2 {
		t.Errorf("logins: got %d, want 2", got)
	}
	r.WantEffects(2, 4)
}

func TestDocumentExpiresWhileTheLaunchIsPrepared(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	a.ExpiresAt = time.Now()
	_, err := r.Exec.Launch(t.Context(), a, l)
	proxmoxtest.WantKind(t, err, "definite")
	r.WantToken(l, "dead")
	if !strings.Contains(fmt.Sprint(err), "expired") || r.Launches() != 0 {
		t.Errorf("got %v and %q, want an expired document and no launch", err, r.Writes())
	}
}

// The launcher's machine slept for hours and has a wrong clock. Meanwhile another process ended the attempt, and its token is
// forgotten. A small clock difference doesn't matter.
func TestLauncherThatSleptMakesNoToken(t *testing.T) {
	for slept, launched := range map[time.Duration]bool{5 * time.Minute: true, 2 * time.Hour: false, 3 * 24 * time.Hour: false} {
		t.Run(slept.String(), func(t *testing.T) {
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			a.ExpiresAt = time.Now().Add(time.Minute)
			r.Node("pve1", pvesim.NodeControl{Skew: &slept})
			_, err := r.Exec.Launch(t.Context(), a, l)
			if launched {
				if err != nil {
					t.Errorf("got %v, want a launch", err)
				}
				return
			}
			proxmoxtest.WantKind(t, err, "definite")
			r.WantToken(l, "absent")
			if !strings.Contains(fmt.Sprint(err), "clock") || r.Launches() != 0 {
				t.Errorf("got %v and %q, want an error about the clocks, and no launch", err, r.Writes())
			}
		})
	}
}

// The caller gives up while its request for the token waits inside the host. When that continues, the name must be taken.
func TestLaunchGivenUpWhileItsTokenIsMade(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	r.Guest(pvesim.QEMU)
	a, l := r.Attempt(1)
	held := r.Hold("POST", proxmoxtest.TokenPath, "", cluster.PointFork)
	ctx, cancel := context.WithCancel(t.Context())
	done := proxmoxtest.InBackground(ctx, r.Exec, a, l)
	<-held.Reached()
	cancel()
	proxmoxtest.WantKind(t, <-done, "definite")
	r.WantToken(l, "dead")
	held.Release()
	r.WantToken(l, "dead")
	r.WantWrites("POST /access/ticket", "POST token 1", "POST token 1 dead")
}
