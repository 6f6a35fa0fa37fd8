package engine_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const lease = 30 * time.Second

func sharing(w *world) option {
	return func(c *setup) {
		c.Lease, c.Pending = lease, inFlight(w)
		// A look must not get stale while a test changes the leader.
		c.Timing = journal.DefaultIntervals()
		c.Timing.StaleLook, c.Timing.StaleSurvey = 24*time.Hour, 24*time.Hour
	}
}

// pair returns two instances over one ledger. The first one leads.
func pair(t *testing.T) (a, b *world) {
	t.Helper()
	a = newWorld(t)
	a.stop() // it leads without a lease
	a.start(sharing(a))
	pass(2 * lease)
	b = newWorldOver(a, "node-b", sharing(a))
	pass(time.Second)
	synctest.Wait() // for the heartbeat that is due now, because callers set the store's hooks without its lock
	if sa, sb := a.engine.Leadership(), b.engine.Leadership(); !sa.Leads || sb.Leads {
		t.Fatalf("got %+v and %+v, want the first to lead alone", sa, sb)
	}
	return a, b
}

func TestStandbyAnswersButClaimsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		d := order(web3())
		got := b.runToEnd(signed(t, d))
		b.wantOutcome(got, job.Unavailable)
		if !strings.Contains(got.Detail, "another instance leads") || !strings.Contains(got.Detail, "the leader is node-a") {
			t.Errorf("detail: got %q", got.Detail)
		}
		b.wantTypes(d.Nonce)
		a.wantOutcome(a.runToEnd(signed(t, d)), job.Succeeded)
		b.wantOutcome(b.runToEnd(signed(t, d)), job.AlreadyApplied)
		b.wantOutcome(b.engine.Wait(context.Background(), d.Nonce), job.Succeeded)
		raw := settling(a, d.Nonce, as("failed", op.EffectUnknown), person("alice"))
		b.wantOutcome(b.engine.Resolve(context.Background(), raw, "test"), job.Unavailable)
		if o := b.op(d.Nonce); o.Started.Epoch != a.engine.Leadership().Epoch || o.Succeeded.Epoch != o.Started.Epoch {
			t.Errorf("epochs: got %d and %d, want %d", o.Started.Epoch, o.Succeeded.Epoch, a.engine.Leadership().Epoch)
		}

		t.Log("a leader that lives is left in place, however long that is")
		pass(time.Hour)
		if !a.engine.Leadership().Leads || b.engine.Leadership().Leads {
			t.Errorf("got %+v and %+v, want the first to lead alone", a.engine.Leadership(), b.engine.Leadership())
		}
	})
}

func TestStandbyTakesOver(t *testing.T) {
	tests := map[string]struct {
		end    func(a *world)
		within time.Duration
	}{
		"from one that says that it leaves": {func(a *world) { a.stop() }, lease / 4},
		"from one that is not heard of":     {func(a *world) { a.store.Cut() }, 2 * lease},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := pair(t)
				before := a.engine.Leadership().Epoch
				tt.end(a)
				pass(tt.within)
				if s := b.engine.Leadership(); !s.Leads || s.Epoch != before+1 {
					t.Fatalf("the other: got %+v, want that it leads under epoch %d", s, before+1)
				}
				b.wantOutcome(b.runToEnd(signed(t, order(web3()))), job.Succeeded)
			})
		})
	}
}

// The leader checks the host and the clock.
func TestStandbyHasNoAlarms(t *testing.T) {
	trouble := errors.New("trouble")
	for name, guard := range map[string]leader.Detection{
		"the host's file was full":       {HostFull: func(context.Context) error { return trouble }},
		"the host could not be asked":    {Foreign: func(context.Context) ([]string, error) { return nil, trouble }},
		"the clocks did not agree again": {HostTime: slowToDisagree()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newWorld(t)
				a.stop()
				a.start(sharing(a), func(c *setup) { c.RollbackDetection = guard })
				pass(3 * time.Minute)
				b := newWorldOver(a, "node-b", sharing(a))
				if !a.engine.Leadership().Leads || a.engine.Suspended() == nil {
					t.Fatalf("got %+v, want a leader that launches nothing", a.engine.Leadership())
				}
				a.store.Cut()
				pass(3 * lease)
				a.store.Heal()
				pass(3 * lease)
				if !b.engine.Leadership().Leads || a.engine.Leadership().Leads {
					t.Fatalf("got %+v and %+v, want the second to lead", a.engine.Leadership(), b.engine.Leadership())
				}
				if err := a.engine.Suspended(); err != nil {
					t.Errorf("the first, which stands by: got %v, want no alarm", err)
				}
			})
		})
	}
}

// slowToDisagree returns a clock that is right at the takeover and wrong later.
func slowToDisagree() func(context.Context) (time.Time, error) {
	asked := 0
	return func(context.Context) (time.Time, error) {
		if asked++; asked > 2 {
			return time.Now().Add(time.Hour), nil
		}
		return time.Now(), nil
	}
}

func TestEngineResignsOnceIfStoppedTwice(t *testing.T) {
	tests := map[string]struct {
		cut  bool
		want int // warnings
	}{
		"ledger reachable":   {false, 0},
		"ledger unreachable": {true, 1},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, _ := pair(t)
				if tt.cut {
					a.store.Cut()
				}
				a.stop()
				over, cancel := context.WithCancel(context.Background())
				cancel()
				if err := a.engine.Stop(over); err != nil {
					t.Errorf("stop again: %v", err)
				}
				a.logMu.Lock()
				defer a.logMu.Unlock()
				if got := strings.Count(a.log.String(), "could not resign"); got != tt.want {
					t.Errorf("warnings: got %d, want %d\n%s", got, tt.want, a.log.String())
				}
			})
		})
	}
}

// The leader is paused between announcement and request for longer than its lease.
func TestSuccessorFencesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		heldUp := make(chan struct{})
		a.store.After = func(c storetest.AppendCall, _ appended, _ error) {
			if c.Events[0].Type == op.TypeLaunching {
				a.store.Cut()
				<-heldUp
				a.store.Heal()
			}
		}
		var order1 []string
		b.host.Searcher = func(*hosttest.Host, *op.Launching) host.TaskSearch {
			order1 = append(order1, "find")
			return host.TaskSearch{Exact: true, Complete: true}
		}
		b.host.Fencer = func(*hosttest.Host, *op.Launching) host.Fence {
			order1 = append(order1, "fence")
			return host.Fence{Confirmed: true, Digest: "fenced"}
		}
		d := order(web3())
		go a.engine.RunSignedJob(context.Background(), signed(t, d))
		pass(3 * lease)
		if !b.engine.Leadership().Leads {
			t.Fatal("the other has not taken over")
		}
		if len(order1) < 2 || order1[0] != "find" || order1[1] != "fence" {
			t.Errorf("what the successor asked: got %v, want one search, then the fence", order1)
		}
		if o := b.op(d.Nonce); o.State != op.StateFailedClean || o.Failed.Kind != op.KindNotExecuted {
			t.Errorf("the op: got %s, want failed, not executed", o.State)
		}
		close(heldUp)
		pass(3 * lease)
		if n := a.host.LaunchCount(); n != 0 {
			t.Errorf("requests sent: got %d, want none", n)
		}
		if a.engine.Leadership().Leads || !b.engine.Leadership().Leads {
			t.Errorf("got %+v and %+v, want the second to lead alone", a.engine.Leadership(), b.engine.Leadership())
		}
	})
}

func TestOpsRunOnceWhileLeaderChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t)
		docs := manyOrders(t, a, 40)
		var wg sync.WaitGroup
		for i, d := range docs {
			for _, w := range []*world{a, b} {
				wg.Go(func() {
					time.Sleep(time.Duration(i) * time.Second)
					for range 200 {
						ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
						got := w.engine.RunSignedJob(ctx, signed(t, d))
						cancel()
						if got.Outcome == job.AlreadyApplied {
							return
						}
						time.Sleep(5 * time.Second)
					}
					t.Errorf("%s: not applied in time", d.Nonce.Short())
				})
			}
		}
		for range 5 {
			pass(20 * time.Second)
			for _, w := range []*world{a, b} {
				if w.engine.Leadership().Leads {
					w.store.Cut()
					pass(2 * lease)
					w.store.Heal()
					break
				}
			}
		}
		wg.Wait()
		for _, d := range docs {
			if n := a.host.Effects[d.Nonce]; n != 1 {
				t.Errorf("effects of %s: got %d, want 1", d.Nonce.Short(), n)
			}
		}
	})
}

// The first one stops launching for good.
func TestTwoInstancesWithoutLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		<-w.engine.Ready()
		other := newWorldOver(w, "node-b")
		docs := manyOrders(t, w, 40)
		var wg sync.WaitGroup
		for _, d := range docs {
			for _, x := range []*world{w, other} {
				wg.Go(func() { x.runToEnd(signed(t, d)) })
			}
		}
		wg.Wait()
		pass(time.Minute)
		if err := w.engine.Suspended(); err == nil || !strings.Contains(err.Error(), "node-b") {
			t.Errorf("the first: got %v, want that it is halted by node-b", err)
		}
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Unavailable)
		for _, d := range docs {
			if got := other.runToEnd(signed(t, d)); got.Outcome != job.AlreadyApplied && got.Outcome != job.Succeeded {
				t.Errorf("%s: got %s (%s), want it applied", d.Nonce.Short(), got.Outcome, got.Detail)
			}
			if n := w.host.Effects[d.Nonce]; n != 1 {
				t.Errorf("effects of %s: got %d, want 1", d.Nonce.Short(), n)
			}
		}
	})
}

func TestNothingIsClaimedBeforeOnLeadSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		calls := 0
		w.start(func(c *setup) {
			c.OnLead = func(context.Context) error {
				if calls++; calls < 3 {
					return context.DeadlineExceeded
				}
				return nil
			}
		})
		d := order(web3(), func(d *signedop.Document) { d.Reason = "later" })
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
		if calls != 3 {
			t.Errorf("calls: got %d, want 3", calls)
		}
	})
}

func TestSupersededInstanceWithoutLeaseStaysSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		w.start(func(c *setup) {
			c.OnLead = func(context.Context) error { return context.DeadlineExceeded }
		})
		pass(time.Second)
		other := newWorldOver(w, "node-b")
		pass(time.Hour)
		if err := w.engine.Suspended(); err == nil || !strings.Contains(err.Error(), "node-b") {
			t.Errorf("the first: got %v, want that it is halted by node-b", err)
		}
		if !other.engine.Leadership().Leads {
			t.Errorf("the other: got %+v, want that it leads", other.engine.Leadership())
		}
	})
}
