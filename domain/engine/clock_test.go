package engine_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A steppedClock is a system clock that can be set. Its monotonic reading stays right.
type steppedClock struct {
	systemClock
	mu   sync.Mutex
	step time.Duration
}

func (c *steppedClock) set(step time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.step = step
}

func (c *steppedClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.systemClock.Now().Add(c.step)
	// Add moves both readings, so take the monotonic one back. There is no other way to make such a Time.
	(*struct {
		wall uint64
		ext  int64
		loc  *time.Location
	})(unsafe.Pointer(&t)).ext -= int64(c.step)
	return t
}

// The recorded times of an op must not go backwards.
func TestOpEndsIfClockIsSetBack(t *testing.T) {
	for n := range 3 {
		t.Run(typeOf(n), func(t *testing.T) {
			// Not in a synctest bubble, where time has no monotonic reading.
			c := new(steppedClock)
			w := newWorld(t, func(cfg *setup) { cfg.Clock = c })
			w.store.After = func(call storetest.AppendCall, _ appended, _ error) {
				if call.Events[0].Type == typeOf(n) {
					c.set(-time.Minute)
				}
			}
			d := order(web3(), func(d *signedop.Document) { d.NotBefore = d.NotBefore.Add(-time.Hour) })
			w.runToEnd(signed(t, d))
			if o := w.op(d.Nonce); o.State.InFlight() {
				t.Errorf("state: got %s, want an end", o.State)
			}
		})
	}
}

// The monotonic clock stops while the machine sleeps.
func TestLookIsStaleAfterSleep(t *testing.T) {
	c := new(steppedClock)
	w := newWorld(t, func(cfg *setup) { cfg.Clock = c })
	w.store.After = func(call storetest.AppendCall, _ appended, _ error) {
		if call.Events[0].Type == op.TypeLaunching {
			c.set(20 * time.Minute)
		}
	}
	w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Failed)
	if w.host.LaunchCount() != 0 {
		t.Errorf("launches: got %d, want 0", w.host.LaunchCount())
	}
}

func TestClockStepKeepsRefusalsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(roundClock)
		w := newWorld(t, func(cfg *setup) { cfg.Clock = c })
		var envelope []byte
		knock := func() {
			envelope = append(envelope, 'x') // an identical repeat would only be counted
			w.engine.RunSignedJob(context.Background(), job.Submission{Intent: order(web3()).Intent(), Envelope: envelope})
		}
		knock()
		c.set(time.Hour)
		knock()
		c.set(0)
		knock()
		pass(time.Minute)
		knock()
		if got := len(w.refusals()); got != 4 {
			t.Errorf("refusals recorded one by one: got %d, want 4", got)
		}
	})
}

// A roundClock has no monotonic reading.
type roundClock struct{ steppedClock }

func (c *roundClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.systemClock.Now().Add(c.step).Round(0)
}

// A heldUpClock returns the time after a delay.
type heldUpClock struct {
	systemClock
	mu   sync.Mutex
	then func() // what happens meanwhile, once
}

func (c *heldUpClock) Now() time.Time {
	now := c.systemClock.Now()
	c.mu.Lock()
	then := c.then
	c.then = nil
	c.mu.Unlock()
	if then != nil {
		then()
	}
	return now
}

// Newer events are recorded between reading the clock and comparing it with them.
func TestDelayedClockReadRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(heldUpClock)
		w := newWorld(t, func(cfg *setup) { cfg.Clock = c })
		other := web3()
		other.VMID, other.SMBIOSUUID = 106, "6d7f0f0e-7a3b-4d1c-9e2f-0a1b2c3d4e5f"
		w.host.Put(other)
		first, second := signed(t, another("held up")), signed(t, order(other))
		synctest.Wait() // or the engine's background work may be the next to read the clock
		c.mu.Lock()
		c.then = func() {
			time.Sleep(10 * time.Second)
			w.wantOutcome(w.runToEnd(second), job.Succeeded)
		}
		c.mu.Unlock()
		w.wantOutcome(w.runToEnd(first), job.Succeeded)
		w.logMu.Lock()
		defer w.logMu.Unlock()
		if bytes.Contains(w.log.Bytes(), []byte("ALARM")) {
			t.Errorf("logged: got\n%swant no alarm", w.log)
		}
	})
}

func TestSlowLooks(t *testing.T) {
	for _, c := range []struct {
		name        string
		takes       []time.Duration // each look, the last for good
		want        job.Outcome
		looks, asks int // the host, for the target and for facts
	}{
		{"slow survey", []time.Duration{20 * time.Second, 100 * time.Millisecond}, job.Succeeded, 2, 3},
		{"all looks slow, but in time", []time.Duration{4 * time.Second}, job.Succeeded, 2, 3},
		{"one survey too slow", []time.Duration{31 * time.Second, 100 * time.Millisecond}, job.Succeeded, 3, 4},
		{"every survey too slow", []time.Duration{31 * time.Second}, job.Failed, 4, 9},
		{"every last look too slow", []time.Duration{100 * time.Millisecond, 7 * time.Second}, job.Failed, 5, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				looks, asks := 0, 0
				w.host.OnFacts = func() { asks++ }
				w.host.OnLook = func() {
					takes := c.takes[min(looks, len(c.takes)-1)]
					looks++
					time.Sleep(takes)
				}
				got := w.runToEnd(signed(t, order(web3())))
				if got.Outcome != c.want || looks != c.looks || asks != c.asks {
					t.Errorf("got %s (%s) after %d looks and %d questions for facts, want %s after %d and %d",
						got.Outcome, got.Detail, looks, asks, c.want, c.looks, c.asks)
				}
				if c.want == job.Failed {
					w.wantTypes(got.Nonce, op.TypeStarted, op.TypeFailed)
					if got.Failure.Kind != op.KindInterrupted || !strings.Contains(got.Detail, "the host is slow or busy") {
						t.Errorf("got %s: %s", got.Failure.Kind, got.Detail)
					}
				}
			})
		})
	}
}

func TestSharedReadsCountTowardsSurveyAge(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name         string
		batch, takes time.Duration   // how long ago the batch began, and how long a survey takes
		shared       []time.Duration // how old the reads may be that each survey shares
	}{
		{"no batch", 0, 29 * s, []time.Duration{0}},
		{"within the limit", 10 * s, 19 * s, []time.Duration{10 * s}},
		{"beyond the limit", 10 * s, 21 * s, []time.Duration{10 * s, 0}},
		{"an old batch", time.Hour, s, []time.Duration{15 * s}},
		{"the clock was set back", -time.Hour, s, []time.Duration{0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				var shared []time.Duration
				w.host.OnSurvey = func(ctx context.Context) {
					shared = append(shared, time.Since(host.SharedSince(ctx, time.Now())).Round(s))
					time.Sleep(c.takes)
				}
				sub := signed(t, order(web3()))
				if c.batch != 0 {
					sub.BatchBegan = time.Now().Add(-c.batch)
				}
				if got := w.runToEnd(sub); got.Outcome != job.Succeeded || !slices.Equal(shared, c.shared) {
					t.Errorf("got %s (%s) after surveys that shared %v, want %v", got.Outcome, got.Detail, shared, c.shared)
				}
			})
		})
	}
}

func TestGuestChangedAfterSurveyIsSurveyedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		looks := 0
		w.host.OnLook = func() {
			if looks++; looks == 2 {
				g := web3()
				g.Digest, g.Protection = "changed", true
				w.host.Put(g)
			}
		}
		got := w.runToEnd(signed(t, order(web3())))
		if got.Outcome != job.Failed || got.Failure.Kind != op.KindPrecondition || looks != 3 {
			t.Errorf("got %s (%s) after %d looks, want it surveyed again and left alone", got.Outcome, got.Detail, looks)
		}
	})
}
