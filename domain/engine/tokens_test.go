package engine_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A tokenHost makes a credential for each attempt.
type tokenHost struct {
	*stillHost
	kept    map[string]host.KeptCredential
	void    map[string]bool
	removed []string
	launch  func(l *op.Launching) (string, error) // nil: as always
	full    error
	broken  error
}

func (h *tokenHost) Request(a host.Attempt, _ op.Observed) (op.Request, string, error) {
	return op.Request{Method: "POST", Path: "/the/request"}, fmt.Sprintf("writ@pve!w-%s-%d", a.Nonce, a.Number), nil
}

func pictureOf(vmid int) op.Observed {
	seen := web3()
	seen.VMID, seen.SMBIOSUUID = vmid, fmt.Sprintf("5c6f0f0e-7a3b-4d1c-9e2f-%012d", vmid)
	return seen
}

func (h *tokenHost) Observe(_ context.Context, a host.Attempt) (op.Observed, error) {
	seen := pictureOf(a.Intent.Target.Guest.VMID)
	if a.Intent.Class == op.GuestStop {
		seen.Status = "running"
	}
	return seen, nil
}

func (h *tokenHost) Probe(ctx context.Context, l *op.Launching, exit string, log []string) (host.Finding, error) {
	h.Lock()
	defer h.Unlock()
	if h.Finding != nil {
		return *h.Finding, nil
	}
	return h.stillHost.Probe(ctx, l, exit, log)
}

func (h *tokenHost) Launch(ctx context.Context, a host.Attempt, l *op.Launching) (string, error) {
	h.Lock()
	h.kept[l.Credential] = host.KeptCredential{ID: l.Credential, Ends: time.Now().Add(time.Minute), Expires: a.ExpiresAt}
	launch := h.launch
	h.Unlock()
	if launch != nil {
		return launch(l)
	}
	return h.stillHost.Launch(ctx, a, l)
}

func (h *tokenHost) Kept(context.Context) ([]host.KeptCredential, time.Time, error) {
	h.Lock()
	defer h.Unlock()
	return slices.Collect(maps.Values(h.kept)), time.Now(), h.broken
}

func (h *tokenHost) Forget(_ context.Context, id string) error {
	h.Lock()
	defer h.Unlock()
	delete(h.kept, id)
	h.removed = append(h.removed, id)
	return h.broken
}

func (h *tokenHost) Retire(_ context.Context, id string) error {
	h.Lock()
	defer h.Unlock()
	h.void[id] = true
	return h.broken
}

func (h *tokenHost) has(credential string) bool {
	h.Lock()
	defer h.Unlock()
	_, there := h.kept[credential]
	return there
}

func (h *tokenHost) count() int {
	h.Lock()
	defer h.Unlock()
	return len(h.kept)
}

// registerWorld returns a service whose host has a register. ci may start guests without a writ.
func registerWorld(t *testing.T, opts ...option) (*world, *tokenHost) {
	t.Helper()
	h := &tokenHost{
		stillHost: newStillHost(web3()), kept: make(map[string]host.KeptCredential), void: make(map[string]bool),
	}
	w := newWorld(t)
	w.stop()
	p := policy()
	p.Benign = []gate.BenignRule{{Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: gate.On{VMIDs: []string{"100-199"}}}}
	if _, err := w.book.Enforce(context.Background(), p, op.Digest{}); err != nil {
		t.Fatalf("enforce: %v", err)
	}
	w.start(append([]option{registered(w, h)}, opts...)...)
	<-w.engine.Ready()
	return w, h
}

func registered(w *world, h *tokenHost) option {
	return func(c *setup) {
		c.Host, c.Executors = h, map[op.Class]host.Executor{op.GuestStart: h, op.GuestDestroy: h}
		c.Pending = inFlight(w)
		c.RecoverEvery = 20 * time.Second
		c.RollbackDetection.Register, c.RollbackDetection.Announced = h, announcedIn(w.memory)
		c.RollbackDetection.HostFull = func(context.Context) error {
			h.Lock()
			defer h.Unlock()
			return h.full
		}
	}
}

func announcedIn(m *storetest.Memory) func(context.Context, string) (leader.Announcement, bool, error) {
	return func(ctx context.Context, credential string) (leader.Announcement, bool, error) {
		for e, err := range m.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
			if err != nil {
				return leader.Announcement{}, false, err
			}
			if ev, err := op.Decode(e.Type, e.Data); err == nil {
				if l, ok := ev.(*op.Launching); ok && l.Credential == credential {
					return leader.Announcement{Nonce: l.Nonce, Position: e.Position}, true, nil
				}
			}
		}
		return leader.Announcement{}, false, nil
	}
}

// startGuest runs an unsigned op and returns its credential.
func startGuest(w *world, vmid int) string {
	w.t.Helper()
	in := op.Intent{Class: op.GuestStart, Target: order(pictureOf(vmid)).Target}
	return credentialOf(w.runToEnd(job.Submission{Intent: in, SubmittedBy: "ci"}))
}

func credentialOf(a job.Answer) string { return fmt.Sprintf("writ@pve!w-%s-%d", a.Nonce, a.Attempt) }

// destroyGuest runs a signed op and returns its credential.
func destroyGuest(w *world, vmid int) string {
	w.t.Helper()
	return credentialOf(w.runToEnd(signed(w.t, order(pictureOf(vmid)))))
}

func TestUnsignedOpsLeaveOneCredential(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := registerWorld(t)
		last := ""
		for range 40 {
			last = startGuest(w, 105)
		}
		if n := h.count(); n != 40 {
			t.Fatalf("right after them: got %d credentials, want 40", n)
		}
		pass(time.Minute)
		if h.count() != 1 || !h.has(last) {
			t.Errorf("a minute later: got %v, want %s alone", h.kept, last)
		}
		if !h.void[last] {
			t.Error("the one that stays is good, want it void")
		}
	})
}

func TestWhenCredentialsAreRemoved(t *testing.T) {
	slowtest.OnlyInCI(t)
	lost := func(*op.Launching) (string, error) { return "", errors.New("connection reset") }
	for name, tt := range map[string]struct {
		do    func(w *world, h *tokenHost) string // returns the credential
		stays time.Duration                       // for how long it must be there after a newer one is
		goes  time.Duration                       // after how long it must have gone; 0: never
	}{
		"unsigned op": {
			do: func(w *world, _ *tokenHost) string { return startGuest(w, 105) }, goes: time.Minute,
		},
		"refused by the host": {
			do: func(w *world, h *tokenHost) string {
				h.launch = func(*op.Launching) (string, error) { return "", host.Definite(errors.New("403")) }
				defer func() { h.launch = nil }()
				return startGuest(w, 105)
			}, goes: time.Minute,
		},
		"ended by recovery": {
			do: func(w *world, h *tokenHost) string {
				h.Searcher = finds(host.TaskSearch{Exact: true, Complete: true})
				h.Finding = found(op.EffectNone, "as it was")
				h.launch = lost
				credential := startGuest(w, 105)
				h.launch = nil
				pass(5 * time.Minute)
				return credential
			}, stays: 110 * time.Minute, goes: 3 * time.Hour,
		},
		"signed op": {
			do:    func(w *world, _ *tokenHost) string { return destroyGuest(w, 105) },
			stays: 118 * time.Minute, goes: 125 * time.Minute, // the writ is good for an hour
		},
		"op in flight": {
			do: func(w *world, h *tokenHost) string {
				h.Searcher = finds(host.TaskSearch{Exact: true})
				h.launch = lost
				defer func() { h.launch = nil }()
				return startGuest(w, 105)
			}, stays: 150 * time.Minute,
		},
		"another ledger's": {
			do: func(_ *world, h *tokenHost) string {
				const id = "writ@pve!w-stranger-1"
				h.kept[id] = host.KeptCredential{ID: id, Ends: time.Unix(1, 0), Expires: time.Now()}
				return id
			}, stays: 150 * time.Minute,
		},
		"signed op, without expiry": {
			do: func(w *world, h *tokenHost) string {
				id := destroyGuest(w, 105)
				h.kept[id] = host.KeptCredential{ID: id}
				return id
			}, stays: 150 * time.Minute,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, h := registerWorld(t)
				credential := tt.do(w, h)
				newest := destroyGuest(w, 106)
				pass(tt.stays)
				if tt.stays > 0 && !h.has(credential) {
					t.Errorf("after %s it is gone, want it kept", tt.stays)
				}
				if tt.goes > 0 {
					pass(tt.goes - tt.stays)
					if h.has(credential) {
						t.Errorf("after %s it is there, want it gone", tt.goes)
					}
				}
				if !h.has(newest) {
					t.Error("the newest is gone")
				}
			})
		})
	}
}

func TestCredentialStaysWhileFenceStands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := registerWorld(t, func(c *setup) { c.Timing = journal.DefaultIntervals(); c.Timing.LiftFence = 4 * time.Hour })
		h.Do(func(f *hosttest.Host) {
			f.Searcher = finds(host.TaskSearch{Exact: true, Complete: true})
			f.Finding = found(op.EffectNone, "as it was")
			h.launch = func(*op.Launching) (string, error) { return "", errors.New("connection reset") }
		})
		h.ProtectWhenFenced()
		credential := destroyGuest(w, 105)
		pass(5 * time.Minute)
		h.Do(func(f *hosttest.Host) { h.launch, f.Finding = nil, nil })
		destroyGuest(w, 106)
		if o := w.op(order(pictureOf(105)).Nonce); !o.FenceStands() {
			t.Fatalf("the op is %s, want its fence to stand", o.State)
		}
		pass(3 * time.Hour)
		if !h.has(credential) {
			t.Error("while the fence stands it is gone, want it kept")
		}
		pass(3 * time.Hour)
		if h.has(credential) {
			t.Error("long after the fence it is there, want it gone")
		}
	})
}

// A destroy needs the lock of the file that a removal writes.
func TestNoCredentialIsRemovedDuringDestroy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := registerWorld(t)
		t.Log("an op waits for people")
		h.Do(func(f *hosttest.Host) {
			f.Searcher = finds(host.TaskSearch{Exact: true})
			h.launch = func(*op.Launching) (string, error) { return "", errors.New("connection reset") }
		})
		waits := destroyGuest(w, 101)
		h.Do(func(*hosttest.Host) { h.launch = nil })
		for range 3 {
			startGuest(w, 105)
		}
		pass(10 * time.Minute)
		if len(w.engine.Unresolved()) != 1 {
			t.Fatalf("left in flight: got %v, want one", w.engine.Unresolved())
		}
		if h.count() != 2 || !h.has(waits) {
			t.Errorf("beside it: got %v, want its own and the newest", h.kept)
		}

		t.Log("another guest is being destroyed, for an hour")
		h.Do(func(f *hosttest.Host) {
			h.launch = func(*op.Launching) (string, error) {
				return "UPID-long", nil
			}
			f.Tasks["UPID-long"] = host.Task{Phase: host.TaskActive}
		})
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, order(pictureOf(106)))), job.InFlight)
		pass(time.Minute)
		h.Do(func(*hosttest.Host) { h.launch = nil })
		for range 3 {
			startGuest(w, 105)
		}
		pass(time.Hour)
		if got := h.count(); got != 6 {
			t.Errorf("while it runs: got %d credentials, want all 6", got)
		}
		h.Do(func(f *hosttest.Host) { f.Tasks["UPID-long"] = host.Task{Phase: host.TaskEnded, ExitStatus: "OK"} })
		pass(10 * time.Minute)
		if got := h.count(); got != 3 {
			t.Errorf("after it: got %d credentials, want those of the two destroys and the newest", got)
		}
	})
}

func TestRemainingCredentialsRevealEveryOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := registerWorld(t)
		for n := range 9 {
			if n%3 == 0 {
				destroyGuest(w, 100+n)
			} else {
				startGuest(w, 105)
			}
			pass([]time.Duration{0, time.Minute, 20 * time.Minute}[n%3])
		}
		pass(3 * time.Hour)
		if n := h.count(); n != 1 {
			t.Errorf("at the end: got %d credentials, want one", n)
		}
		launches := 0
		total := count(t, w.memory)
		for keep := range total {
			old := copyOf(t, w.memory, keep)
			strangers := 0
			for id := range h.kept {
				if _, known, _ := announcedIn(old)(context.Background(), id); !known {
					strangers++
				}
			}
			lacks := 0
			for _, e := range eventsOf(t, w.memory)[keep:] {
				if e.Type == op.TypeLaunching {
					lacks++
				}
			}
			launches = max(launches, lacks)
			if (strangers > 0) != (lacks > 0) {
				t.Errorf("a copy of %d of %d events lacks %d launches, and sees %d strangers", keep, total, lacks, strangers)
			}
		}
		if launches != 9 {
			t.Errorf("got %d launches, want 9", launches)
		}
	})
}

func eventsOf(t *testing.T, m *storetest.Memory) (all []eventstore.Recorded) {
	t.Helper()
	for e, err := range m.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

// The clocks of two ops can say otherwise.
func TestNewestCredentialIsLastOnRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := registerWorld(t)
		slow := make(chan struct{})
		var met atomic.Bool
		w.store.Before = func(c storetest.AppendCall) {
			if c.Events[0].Type == op.TypeLaunching && met.CompareAndSwap(false, true) {
				close(slow)
				time.Sleep(5 * time.Second)
			}
		}
		last := make(chan string)
		go func() { last <- startGuest(w, 101) }()
		<-slow
		first := startGuest(w, 102)
		newest := <-last
		one, _, _ := announcedIn(w.memory)(t.Context(), first)
		two, _, _ := announcedIn(w.memory)(t.Context(), newest)
		if a, b := w.op(one.Nonce), w.op(two.Nonce); one.Position > two.Position || a.Launching.At.Before(b.Launching.At) {
			t.Fatalf("got %d at %s and %d at %s, want them in two orders", one.Position, a.Launching.At, two.Position, b.Launching.At)
		}
		pass(time.Minute)
		if h.has(first) || !h.has(newest) {
			t.Errorf("got %v, want %s alone", h.kept, newest)
		}
	})
}

// Their writs have expired, and there is a newer credential.
func TestAcceptedCredentialsAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		accepted := map[string]bool{"writ@pve!w-lost-1": true, "writ@pve!w-lost-2": true}
		w, h := registerWorld(t, func(c *setup) {
			known := c.RollbackDetection.Announced
			c.RollbackDetection.Announced = func(ctx context.Context, id string) (leader.Announcement, bool, error) {
				if accepted[id] {
					return leader.Announcement{Position: 1}, true, nil
				}
				return known(ctx, id)
			}
		})
		h.Do(func(*hosttest.Host) {
			for id := range accepted {
				h.kept[id] = host.KeptCredential{ID: id, Ends: time.Unix(1, 0), Expires: time.Now().Add(time.Hour)}
			}
		})
		pass(3 * time.Hour)
		if n := h.count(); n != 2 || len(h.void) > 0 {
			t.Errorf("before anything newer: got %d, and %v made void; want both as they were", n, h.void)
		}
		startGuest(w, 105)
		pass(time.Minute)
		if n := h.count(); n != 1 {
			t.Errorf("after: got %d, want the newest alone", n)
		}
	})
}

// In doubt about the ledger, none is removed. If the host is full, they are.
func TestCredentialsWhileLaunchingIsSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stranger atomic.Bool
		w, h := registerWorld(t, func(c *setup) {
			c.RollbackDetection.Foreign = func(context.Context) ([]string, error) {
				if stranger.Load() {
					return []string{"writ@pve!w-stranger-1"}, nil
				}
				return nil, nil
			}
		})
		fill := func() {
			for range 3 {
				startGuest(w, 105)
			}
		}
		fill()
		h.Do(func(*hosttest.Host) { h.full = errors.New("user.cfg is full: remove unneeded entries") })
		pass(2 * time.Minute)
		a := w.runToEnd(signed(t, order(pictureOf(107))))
		w.wantOutcome(a, job.Unavailable)
		if !strings.Contains(a.Detail, "remove unneeded entries") || h.count() != 1 {
			t.Errorf("full: got %q and %d credentials, want the remedy, and one left", a.Detail, h.count())
		}
		h.Do(func(*hosttest.Host) { h.full = nil })
		pass(2 * time.Minute)
		fill()
		stranger.Store(true)
		pass(20 * time.Second) // before the next look
		pass(time.Hour)
		had := h.count()
		if w.engine.Suspended() == nil {
			t.Fatal("a stranger was not noticed")
		}
		removed := len(h.removed)
		pass(3 * time.Hour)
		if h.count() != had || len(h.removed) != removed {
			t.Errorf("with a stranger about: removed %d more, want none", len(h.removed)-removed)
		}
	})
}

func TestRemovalOfCredentialsIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, h := registerWorld(t)
		for range 5 {
			startGuest(w, 105)
		}
		h.Do(func(*hosttest.Host) { h.broken = errors.New("596") })
		pass(2 * time.Minute)
		if n := h.count(); n != 5 {
			t.Errorf("while the host does not answer: got %d, want all", n)
		}
		h.Do(func(*hosttest.Host) { h.broken = nil })
		pass(31 * time.Second)
		w.stop()
		t.Log("another process goes on, and the one before wakes up once more")
		w.start(registered(w, h))
		pass(2 * time.Minute)
		if n := h.count(); n != 1 {
			t.Errorf("after a restart: got %d, want one", n)
		}
	})
}
