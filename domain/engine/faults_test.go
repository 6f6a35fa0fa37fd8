package engine_test

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// guardLaunch checks at each launch that its announcement is the newest event on record.
func guardLaunch(w *world) {
	next := w.host.Launcher
	w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
		o := w.op(l.Nonce)
		if o.State != op.StateLaunching || o.Launching.Request != l.Request || o.OpID != l.OpID {
			w.t.Errorf("launch of %+v while the record says %s", l.Request, o.State)
		}
		if next != nil {
			return next(h, l)
		}
		return h.CarryOut(l, "OK"), nil
	}
}

// Whichever append fails in whatever way, the op succeeds with one launch.
func TestAppendFaults(t *testing.T) {
	for n, step := range []string{"claim", "announcement", "task", "end", "volumes"} {
		for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed, storetest.Late} {
			for _, times := range []int{1, 5} {
				t.Run(fmt.Sprintf("%s/%s/%d times", step, faultName(fault), times), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						w := newWorld(t)
						guardLaunch(w)
						seen := 0
						w.store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
							if typeOf(n) != c.Events[0].Type {
								return 0
							}
							if seen++; seen > times {
								return 0
							}
							return fault
						}
						d := order(web3())
						volumes := func() []string { return w.types(op.VolumesStream(w.op(d.Nonce).OpID)) }
						w.store.Before = func(c storetest.AppendCall) {
							if c.Events[0].Type == op.TypeLaunching && len(volumes()) == 0 {
								t.Error("announced before the volumes were on record")
							}
							if seen == times { // late ones arrive just before the last repetition
								w.store.Deliver(context.Background())
							}
						}
						w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
						w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded)
						if got := volumes(); len(got) != 1 {
							t.Errorf("records of volumes: got %v, want one", got)
						}
						if w.host.LaunchCount() != 1 || w.host.Effects[d.Nonce] != 1 {
							t.Errorf("got %d launches and %d effects, want one of each", w.host.LaunchCount(), w.host.Effects[d.Nonce])
						}
					})
				})
			}
		}
	}
}

func typeOf(n int) string {
	return []string{op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded, op.TypeVolumesSeen}[n]
}

func faultName(f storetest.Fault) string {
	return map[storetest.Fault]string{
		storetest.Lost: "lost", storetest.DoneButFailed: "done but failed", storetest.Late: "late",
	}[f]
}

func TestStaleAnnouncementIsNotLaunched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
			if c.Events[0].Type == op.TypeLaunching && c.N < 24 {
				return storetest.Lost
			}
			return 0
		}
		d := order(web3())
		got := w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.Failed)
		if got.Failure.Effect != op.EffectNone || !strings.Contains(got.Detail, "nothing was sent") {
			t.Errorf("failure: got effect %s: %s", got.Failure.Effect, got.Detail)
		}
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeFailed)
		if w.host.LaunchCount() != 0 {
			t.Errorf("launches: got %d, want 0", w.host.LaunchCount())
		}
	})
}

func TestJobStopsIfAnotherInstanceEndsOp(t *testing.T) {
	for n := 1; n < 4; n++ {
		t.Run(typeOf(n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				d := order(web3())
				w.store.Before = func(c storetest.AppendCall) {
					if c.Events[0].Type != typeOf(n) {
						return
					}
					o := w.op(d.Nonce)
					h := nextHeader(o)
					h.Instance = "node-b"
					kind, effect := op.KindInterrupted, op.EffectNone
					if n > 1 {
						kind, effect = op.KindResolved, op.EffectUnknown
					}
					appendEvent(w, &o, &op.Failed{Header: h, Kind: kind, Effect: effect, Message: "taken over"})
				}
				if got := w.runToEnd(signed(t, d)); got.Outcome == job.Succeeded {
					t.Errorf("outcome: got %s for an op that was taken over", got.Outcome)
				}
				if n == 1 && w.host.LaunchCount() != 0 {
					t.Errorf("launches: got %d, want 0", w.host.LaunchCount())
				}
				if o := w.op(d.Nonce); o.Failed == nil || o.Failed.Instance != "node-b" {
					t.Errorf("the record changed after the take-over: %s", o.State)
				}
			})
		})
	}
}

// nextHeader returns the header for an event that happens now.
func nextHeader(o op.Op) op.Header {
	h := o.Started.Header
	h.At = systemClock{}.Now().UTC()
	return h
}

func appendEvent(w *world, o *op.Op, e op.Event) {
	w.t.Helper()
	rec, _, err := o.Propose(e)
	if err != nil {
		w.t.Fatalf("propose: %v", err)
	}
	if done := journal.AppendRecord(context.Background(), w.memory, o.Nonce.Stream(), rec); done.Outcome != journal.AppendOK {
		w.t.Fatalf("append: %v", done.Err)
	}
}

func TestClaimsHaveDistinctIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		ids := make(map[string]bool)
		w.store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
			if c.Events[0].Type != op.TypeStarted {
				return 0
			}
			ids[fmt.Sprintf("%x", c.Events[0].ID)] = true
			return 0
		}
		first := make(chan struct{})
		var claims int
		w.store.Before = func(c storetest.AppendCall) {
			if c.Events[0].Type == op.TypeStarted {
				if claims++; claims == 1 {
					<-first // until the other claimant has won
				}
			}
		}
		lost := make(chan job.Answer)
		go func() { lost <- w.engine.RunSignedJob(context.Background(), signed(t, d)) }()
		synctest.Wait()
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
		close(first)
		w.wantOutcome(<-lost, job.AlreadyApplied)
		if len(ids) != 2 {
			t.Errorf("event ids of two claims: got %d, want 2", len(ids))
		}
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want 1", w.host.LaunchCount())
		}
	})
}

func manyOrders(t *testing.T, w *world, n int) []signedop.Document {
	t.Helper()
	docs := make([]signedop.Document, n)
	for i := range docs {
		g := web3()
		g.VMID = 100 + i
		g.SMBIOSUUID = fmt.Sprintf("5c6f0f0e-7a3b-4d1c-9e2f-%012d", i)
		g.Volumes = []string{fmt.Sprintf("local-lvm:vm-%d-disk-0", g.VMID)}
		w.host.Put(g)
		docs[i] = order(g)
	}
	return docs
}

// A mistakenStore takes one append for a repetition and returns another revision, as EventStoreDB can.
type mistakenStore struct {
	eventstore.Store
	typ      string
	mistakes int // still to be made
}

func (s *mistakenStore) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	if events[0].Type == s.typ && s.mistakes > 0 {
		s.mistakes--
		return eventstore.Appended{Revision: expected.Next() + 3}, nil
	}
	return s.Store.Append(ctx, stream, expected, events...)
}

// An append only succeeded if the store returns its revision. Otherwise the claim is repeated, or nothing is
// sent.
func TestSuccessAtAnotherRevisionIsNotOurs(t *testing.T) {
	for name, tt := range map[string]struct {
		typ      string
		outcome  job.Outcome
		launches int
	}{
		"the claim":        {op.TypeStarted, job.Succeeded, 1},
		"the volumes":      {op.TypeVolumesSeen, job.Indeterminate, 0},
		"the announcement": {op.TypeLaunching, job.Indeterminate, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, func(c *setup) { c.Store = &mistakenStore{Store: c.Store, typ: tt.typ, mistakes: 1} })
				guardLaunch(w)
				d := order(web3())
				w.wantOutcome(w.runToEnd(signed(t, d)), tt.outcome)
				if n := w.host.LaunchCount(); n != tt.launches {
					t.Errorf("launches: got %d, want %d", n, tt.launches)
				}
			})
		})
	}
}

func TestWritThatExpiresDuringAnnouncementIsNotLaunched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.store.Before = func(c storetest.AppendCall) {
			if c.Events[0].Type == op.TypeLaunching {
				time.Sleep(5500 * time.Millisecond)
			}
		}
		d := order(web3(), func(d *signedop.Document) { d.ExpiresAt = d.NotBefore.Add(5 * time.Second) })
		got := w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.Failed)
		if f := got.Failure; f.Kind != op.KindRefused || f.Reason != string(gate.Expired) || f.Effect != op.EffectNone {
			t.Errorf("failure: got %s, %s, effect %s; want it refused as expired, effect none", f.Kind, f.Reason, f.Effect)
		}
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeFailed)
		if n := w.host.LaunchCount(); n != 0 {
			t.Errorf("launches: got %d, want none", n)
		}
	})
}

func TestTaskWithWarningsAndUntouchedTargetIsIndeterminate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "WARNINGS: 2"}), nil
		}
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning)
	})
}

func TestAnswersNameVolumesLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		left := []string{"shr:105/vm-105-disk-0.qcow2"}
		w.host.Finding = &host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}}, Residue: left}
		d := order(web3())
		for name, got := range map[string]job.Answer{
			"the first delivery": w.runToEnd(signed(t, d)),
			"the second":         w.runToEnd(signed(t, d)),
			"a question":         w.engine.Status(context.Background(), d.Nonce),
		} {
			if !slices.Equal(got.LeftBehind, left) || !strings.Contains(got.Detail, left[0]) {
				t.Errorf("%s: got %s with %q left behind: %s; want %q", name, got.Outcome, got.LeftBehind, got.Detail, left)
			}
		}
	})
}

// A hangingStore doesn't answer the first append to each op.
type hangingStore struct {
	eventstore.Store

	mu    sync.Mutex // guards what follows
	hung  map[eventstore.StreamID]bool
	waits []time.Duration // for how long each was waited for
}

func (s *hangingStore) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	s.mu.Lock()
	hang := strings.HasPrefix(string(stream), op.StreamPrefix) && !s.hung[stream]
	s.hung[stream] = true
	s.mu.Unlock()
	if !hang {
		return s.Store.Append(ctx, stream, expected, events...)
	}
	begin := time.Now()
	<-ctx.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waits = append(s.waits, time.Since(begin))
	return eventstore.Appended{}, ctx.Err()
}

func TestEachAppendHasItsOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 10 * time.Second
		var store *hangingStore
		w := newWorld(t, func(c *setup) {
			store = &hangingStore{Store: c.Store, hung: make(map[eventstore.StreamID]bool)}
			c.Store, c.AppendTimeout = store, limit
		})
		var jobs sync.WaitGroup
		const ops = 9
		for i := range ops {
			d := order(web3(), func(d *signedop.Document) {
				d.Nonce = nonce(fmt.Sprint("hanging ", i))
				d.Target.Guest.VMID += i
			})
			jobs.Go(func() { w.engine.RunSignedJob(context.Background(), signed(t, d)) })
			pass(437 * time.Millisecond)
		}
		jobs.Wait()
		if len(store.waits) != ops {
			t.Errorf("got %d appends given up, want %d", len(store.waits), ops)
		}
		for _, waited := range store.waits {
			if waited != limit {
				t.Errorf("an append was given up after %s, want %s", waited, limit)
			}
		}
	})
}

// A truncatedStore loses an op's stream right after an event of some type.
type truncatedStore struct {
	eventstore.Store
	at   string
	lost *atomic.Bool
}

var errTruncated = &eventstore.CorruptError{Stream: "op", Why: "it was truncated"}

func (s truncatedStore) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	done, err := s.Store.Append(ctx, stream, expected, events...)
	if _, ofOp := op.NonceOfStream(string(stream)); ofOp && (events[0].Type == s.at || s.lost.Load()) {
		s.lost.Store(true)
		return eventstore.Appended{}, errTruncated
	}
	return done, err
}

func (s truncatedStore) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	if _, ofOp := op.NonceOfStream(string(stream)); ofOp && s.lost.Load() {
		return func(yield func(eventstore.Recorded, error) bool) { yield(eventstore.Recorded{}, errTruncated) }
	}
	return s.Store.ReadStream(ctx, stream, from)
}

func TestAppendToTruncatedStreamEndsJob(t *testing.T) {
	for _, at := range []string{op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded} {
		t.Run(at, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, func(c *setup) { c.Store = truncatedStore{c.Store, at, new(atomic.Bool)} })
				ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
				defer cancel()
				d := order(web3())
				a := w.engine.RunSignedJob(ctx, signed(t, d))
				if a.Outcome == job.InFlight {
					a = w.engine.Wait(ctx, d.Nonce)
				}
				if (a.Outcome != job.Corrupt && a.Outcome != job.Indeterminate) || ctx.Err() != nil {
					t.Errorf("got %v (%s), want that the record is damaged", a.Outcome, a.Detail)
				}
				if sent := w.host.LaunchCount(); sent > 0 && (at == op.TypeStarted || at == op.TypeLaunching) {
					t.Errorf("%d requests were sent after an announcement that can't be read", sent)
				}
			})
		})
	}
}
