package engine_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A cluster is a database whose client may be connected to a deposed node.
type cluster struct {
	eventstore.Store

	deposed atomic.Pointer[storetest.Deposed]
}

func (c *cluster) node() eventstore.Store {
	if d := c.deposed.Load(); d != nil {
		return d
	}
	return c.Store
}

// depose connects the client to a node that gets no further events.
func (c *cluster) depose() {
	end, _ := c.Newest(context.Background())
	c.deposed.Store(&storetest.Deposed{Store: c.Store, End: end})
}

func (c *cluster) reconnect() { c.deposed.Store(nil) }

func (c *cluster) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	return c.node().Append(ctx, stream, expected, events...)
}

func (c *cluster) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	return c.node().Head(ctx, stream)
}

func (c *cluster) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	return c.node().EventFrom(ctx, p)
}

func (c *cluster) ReadAll(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return c.node().ReadAll(ctx, after, f)
}

func (c *cluster) asStore(cfg *setup) { cfg.Store = c }

// leaderOnCluster returns a leader, and its database. The host has a token for each op that was announced, and one for each stranger.
func leaderOnCluster(t *testing.T, strangers *atomic.Int32) (*world, *cluster) {
	t.Helper()
	w := newWorld(t)
	w.stop()
	database := &cluster{Store: w.memory}

	foreign := func(ctx context.Context) (tokens []string, _ error) {
		for range strangers.Load() {
			tokens = append(tokens, "stranger")
		}
		for e, err := range w.memory.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
			if err != nil {
				return nil, err
			}
			if _, err := database.EventFrom(ctx, e.Position); err != nil && e.Type == op.TypeLaunching {
				tokens = append(tokens, string(e.Stream))
			}
		}
		return tokens, nil
	}
	w.start(sharing(w), database.asStore, func(c *setup) { c.RollbackDetection.Foreign = foreign })
	pass(2 * lease)
	return w, database
}

func (w *world) wantToLeadAndLaunch() {
	w.t.Helper()
	if s := w.engine.Leadership(); !s.Leads || s.Suspended != nil {
		w.t.Fatalf("leads: %t, halted: %v", s.Leads, s.Suspended)
	}
	w.host.Put(web3())
	w.wantOutcome(w.runToEnd(signed(w.t, another("later"))), job.Succeeded)
}

func TestOldReadDoesNotTurnSuccessorsTokenIntoAnotherCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, database := leaderOnCluster(t, new(atomic.Int32))
		database.depose()
		b := newWorldOver(a, "node-b", sharing(a))
		pass(2 * lease)
		b.wantOutcome(b.runToEnd(signed(t, order(web3()))), job.Succeeded)

		pass(time.Minute)
		if why := a.engine.Suspended(); !leader.IsExpected(why) {
			t.Errorf("while its reads are unproven: got %v, want a pause without an alarm", why)
		}

		database.reconnect()
		pass(lease)
		if s := a.engine.Leadership(); s.Leads || s.Suspended != nil {
			t.Errorf("as a standby: leads: %t, halted: %v", s.Leads, s.Suspended)
		}
		b.stop()
		pass(lease)
		a.wantToLeadAndLaunch()
	})
}

func TestLeaderOnDatabaseHaltsForStrangersToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		strangers := new(atomic.Int32)
		a, database := leaderOnCluster(t, strangers)
		strangers.Store(1)
		database.depose()
		pass(2 * time.Minute)
		if why := a.engine.Suspended(); why == nil || host.IsOtherCopy(why) {
			t.Errorf("while its reads are unproven: got %v, want a pause", why)
		}

		database.reconnect()
		pass(lease)
		if why := a.engine.Suspended(); !host.IsOtherCopy(why) {
			t.Errorf("after a current read: got %v, want a halt", why)
		}
	})
}

func TestOldReadDoesNotHideSuccessorFromLaunch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, database := leaderOnCluster(t, new(atomic.Int32))
		goOn := make(chan struct{})
		a.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
			database.depose()
			<-goOn
			return "", &host.OtherCopyError{Why: "the host has a token of attempt 1 of this op already"}
		}
		go a.engine.RunSignedJob(context.Background(), signed(t, order(web3())))
		pass(time.Second)
		b := newWorldOver(a, "node-b", sharing(a))
		pass(2 * lease)

		close(goOn)
		pass(time.Second)
		database.reconnect()
		pass(lease)
		if s := a.engine.Leadership(); s.Leads || s.Suspended != nil || !b.engine.Leadership().Leads {
			t.Errorf("leads: %t, halted: %v", s.Leads, s.Suspended)
		}
	})
}

func TestOldReadDoesNotMakeLedgerAnOldCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, mark := newLedger(t)
		database := &cluster{Store: w.memory}
		database.depose()
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
		w.stop()

		w.start(sharing(w), database.asStore, witnessedBy(mark))
		pass(time.Second)
		database.reconnect()
		pass(3 * lease)
		w.wantToLeadAndLaunch()
	})
}

func TestInstanceThatMissedAnAcceptedRollbackAdvisesNoSecondOne(t *testing.T) {
	for wasAccepted, want := range map[bool]string{true: "delete what store.high_water", false: "run writ store accept-rollback"} {
		synctest.Test(t, func(t *testing.T) {
			w, mark := newLedger(t)
			_, old := w.runAndRestore(t)
			pass(time.Minute)
			if wasAccepted {
				accepted := op.RollbackAccepted{Audience: string(ledgerID), By: "test", At: time.Now().UTC()}
				if err := leader.AcceptRollback(t.Context(), old, new(fakeWitness), "lab", accepted); err != nil {
					t.Fatal(err)
				}
			}

			w.over(t, old, witnessedBy(mark), asSharedLedger)
			pass(time.Second)
			why := w.engine.Suspended()
			if why == nil || !strings.Contains(why.Error(), want) || wasAccepted == strings.Contains(why.Error(), "accept-rollback") {
				t.Errorf("accepted: %t: got %v, want only the advice %q", wasAccepted, why, want)
			}
			if remedy := attention.OfInstance(attention.Instance{Suspended: why})[0].Remedy; strings.Contains(remedy, "cause") == wasAccepted {
				t.Errorf("accepted: %t: got the remedy %q", wasAccepted, remedy)
			}
		})
	}
}

func asSharedLedger(c *setup) { c.Lease, c.RollbackDetection.Shared = lease, true }

// newStandby returns a leader, and a standby that has no mark yet.
func newStandby(t *testing.T, opts ...option) (a, b *world) {
	t.Helper()
	a = newWorld(t)
	a.stop()
	a.start(sharing(a))
	pass(time.Hour)
	return a, newWorldOver(a, "node-b", append(opts, sharing(a), asSharedLedger)...)
}

func TestStandbyThatNeverLedNoticesOldCopy(t *testing.T) {
	for _, runs := range []time.Duration{time.Second, 5 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			mark := new(fakeWitness)
			a, b := newStandby(t, witnessedBy(mark))
			pass(runs)
			b.stop()
			a.stop()
			if n := strings.Count(b.log.String(), "begins one"); n != 1 {
				t.Errorf("after %s, the standby has begun its mark %d times", runs, n)
			}

			b.over(t, copyOf(t, a.memory, 2), witnessedBy(mark), asSharedLedger)
			pass(time.Second)
			if why := b.engine.Suspended(); why == nil || !strings.Contains(why.Error(), "old copy") {
				t.Errorf("after %s: got %v, want a halt", runs, why)
			}
		})
	}
}

func TestStandbysFirstMarkHasLeadersTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		mark := new(fakeWitness)
		newStandby(t, witnessedBy(mark))
		pass(time.Second)
		if at := mark.now().At; at.Before(began) {
			t.Errorf("the mark has the time %s, so an earlier clock would go unnoticed", at)
		}
	})
}

func TestOldReadDoesNotHaltNewStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		database, mark := new(cluster), new(fakeWitness)
		a, b := newStandby(t, witnessedBy(mark), func(c *setup) {
			database.Store = c.Store
			database.depose()
			c.Store = database
		})
		a.wantOutcome(a.runToEnd(signed(t, order(web3()))), job.Succeeded)
		pass(time.Second)
		database.reconnect()
		pass(3 * time.Minute)

		if why := b.engine.Suspended(); why != nil || mark.now().Position == 0 {
			t.Errorf("got the halt %v and the mark %+v, want only a mark", why, mark.now())
		}
	})
}

func TestCheckAbsentFindsOnlyRunningLeaders(t *testing.T) {
	for name, tt := range map[string]struct {
		fate    func(*world)
		running bool
		within  time.Duration
	}{
		"running without a standby": {func(*world) {}, true, lease / 2},
		"dead":                      {func(w *world) { w.store.Cut() }, false, lease},
		"resigned":                  {(*world).stop, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.stop()
				w.start(sharing(w))
				pass(time.Hour)
				tt.fate(w)
				defer w.store.Heal()

				began := time.Now()
				command := journal.Identity{Site: w.who.Site, Instance: leader.ByStoreCopy}
				err := leader.CheckAbsent(t.Context(), w.memory, command, systemClock{}, lease, func(string) {})
				_, running := errors.AsType[*leader.RunningError](err)
				if running != tt.running || (err != nil && !running) || time.Since(began) > tt.within {
					t.Errorf("got %v after %s, want running: %t within %s", err, time.Since(began), tt.running, tt.within)
				}
			})
		})
	}
}
