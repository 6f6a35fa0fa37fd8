package engine_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A fakeWitness keeps the high-water mark in memory.
type fakeWitness struct {
	mu   sync.Mutex
	mark leader.Mark
	kept bool
	err  error
	full error // of Keep alone
}

func (f *fakeWitness) Seen(context.Context) (leader.Mark, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mark, f.kept, f.err
}

func (f *fakeWitness) Keep(_ context.Context, m leader.Mark) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := cmp.Or(f.err, f.full); err != nil {
		return err
	}
	f.mark, f.kept = m, true
	return nil
}

func (f *fakeWitness) now() leader.Mark {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mark
}

func witnessedBy(f *fakeWitness) option {
	return func(c *setup) { c.RollbackDetection.HighWater = f }
}

// newLedger returns a service with an empty ledger and its high-water mark.
func newLedger(t *testing.T) (*world, *fakeWitness) {
	t.Helper()
	w := newWorld(t)
	w.stop()
	f := new(fakeWitness)
	err := leader.AcceptRollback(context.Background(), w.memory, f, "lab", op.RollbackAccepted{Audience: string(ledgerID), By: "test"})
	if err != nil {
		t.Fatal(err)
	}
	w.start(witnessedBy(f))
	return w, f
}

// count returns the number of events.
func count(t *testing.T, m *storetest.Memory) (n int) {
	t.Helper()
	for _, err := range m.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		n++
	}
	return n
}

// copyOf returns a ledger with the first events of another one.
func copyOf(t *testing.T, m *storetest.Memory, keep int) *storetest.Memory {
	t.Helper()
	old := storetest.NewMemory(ledgerID)
	n := 0
	for rec, err := range m.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		if n++; n > keep {
			break
		}
		expected := eventstore.NoStream()
		if rec.Revision > 0 {
			expected = eventstore.At(rec.Revision - 1)
		}
		e := eventstore.Proposed{ID: rec.ID, Type: rec.Type, Data: rec.Data, Metadata: rec.Metadata}
		if _, err := old.Append(context.Background(), rec.Stream, expected, e); err != nil {
			t.Fatal(err)
		}
	}
	return old
}

// runAndRestore destroys a guest and stops the service. Then the guest comes back from a backup, with a copy of
// the ledger that lacks the op.
func (w *world) runAndRestore(t *testing.T) (d signedop.Document, old *storetest.Memory) {
	t.Helper()
	d = order(web3())
	before := count(t, w.memory)
	w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	pass(time.Minute)
	w.stop()
	w.host.Put(web3())
	return d, copyOf(t, w.memory, before)
}

func TestOldCopyOfLedgerLaunchesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		d, old := w.runAndRestore(t)
		w.over(t, old, witnessedBy(f))
		got := w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.Unavailable)
		if !strings.Contains(got.Detail, "accept-rollback") || w.host.Effects[d.Nonce] != 1 {
			t.Errorf("got %q and %d effects, want the remedy and one", got.Detail, w.host.Effects[d.Nonce])
		}

		t.Log("events of its own, however many, do not make it the newest")
		for range 50 {
			w.runToEnd(job.Submission{Intent: d.Intent(), SubmittedBy: "test"})
		}
		w.stop()
		w.start(witnessedBy(f))
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Unavailable)

		t.Log("people accept it: it gets a new audience, and what was signed before is void")
		w.stop()
		if err := leader.AcceptRollback(context.Background(), w.memory, f, "lab",
			op.RollbackAccepted{Audience: "00112233445566ff", By: "alice"}); err != nil {
			t.Fatal(err)
		}
		p, err := leader.ReadProvenance(context.Background(), w.memory)
		if err != nil || p.Audience != "00112233445566ff" {
			t.Fatalf("provenance: got %+v, %v", p, err)
		}
		w.who.Site.Ledger = p.Audience
		w.start(witnessedBy(f))
		got = w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.RefusedByGate)
		if got.Reason != "wrong-audience" || w.host.Effects[d.Nonce] != 1 {
			t.Errorf("got %s and %d effects", got.Reason, w.host.Effects[d.Nonce])
		}
		d.Audience = "lab/00112233445566ff"
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

// Accepting a second rollback must not make the credentials of the first one newer than later launches.
func TestAcceptedCredentialsKeepTheirPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		accept := func(credentials ...string) {
			w.stop()
			err := leader.AcceptRollback(context.Background(), w.memory, f, "lab",
				op.RollbackAccepted{Audience: string(ledgerID), By: "alice", Attempts: credentials})
			if err != nil {
				t.Fatal(err)
			}
			w.start(witnessedBy(f))
		}
		accept("writ@pve!w-first-1")
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
		between, err := w.memory.Head(context.Background(), eventstore.StreamID(d.Nonce.Stream()))
		if err != nil {
			t.Fatal(err)
		}
		accept("writ@pve!w-second-1")
		p, err := leader.ReadProvenance(context.Background(), w.memory)
		if err != nil {
			t.Fatal(err)
		}
		first, second := p.Accepted["writ@pve!w-first-1"], p.Accepted["writ@pve!w-second-1"]
		if first == 0 || first >= between.Position || second <= between.Position {
			t.Errorf("got %d and %d, want one before the op at %d, and one after it", first, second, between.Position)
		}
	})
}

func TestLedgerAgainstItsMark(t *testing.T) {
	tests := map[string]struct {
		change func(m *leader.Mark, kept *bool)
		says   string // empty: it launches
	}{
		"as it was left":            {func(*leader.Mark, *bool) {}, ""},
		"no mark":                   {func(_ *leader.Mark, kept *bool) { *kept = false }, "no high-water mark"},
		"a mark of another ledger":  {func(m *leader.Mark, _ *bool) { m.Ledger = "ffffffffffffffff" }, "that of ledger ffffffffffffffff"},
		"a mark beyond the end":     {func(m *leader.Mark, _ *bool) { m.Position += 1000 }, "does not have the event"},
		"another event at the mark": {func(m *leader.Mark, _ *bool) { m.Event[0] ^= 1 }, "does not have the event"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, f := newLedger(t)
				pass(time.Minute)
				w.stop()
				tt.change(&f.mark, &f.kept)
				was := f.mark
				w.start(witnessedBy(f))
				got := w.runToEnd(signed(t, order(web3())))
				if tt.says == "" {
					w.wantOutcome(got, job.Succeeded)
					return
				}
				w.wantOutcome(got, job.Unavailable)
				if !strings.Contains(got.Detail, tt.says) {
					t.Errorf("detail: got %q, want %q in it", got.Detail, tt.says)
				}
				pass(time.Minute)
				w.stop()
				if f.mark != was {
					t.Errorf("mark: got %+v, want it left as it was", f.mark)
				}
			})
		})
	}
}

func TestNothingIsClaimedUntilMarkCanBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		pass(time.Minute)
		w.stop()
		f.err = errors.New("stale file handle")
		w.start(witnessedBy(f))
		d := order(web3())
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		w.wantOutcome(w.engine.RunSignedJob(ctx, signed(t, d)), job.Unavailable)
		f.mu.Lock()
		f.err = nil
		f.mu.Unlock()
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

// Ops go on while the mark can't be saved, and the engine says why it isn't.
func TestUnsavedMarkIsReported(t *testing.T) {
	for name, fail := range map[string]func(*fakeWitness, error){
		"can't be written": func(f *fakeWitness, err error) { f.full = err },
		"can't be read":    func(f *fakeWitness, err error) { f.err = err },
	} {
		for _, why := range []error{syscall.EROFS, syscall.ENOSPC, syscall.EACCES} {
			t.Run(name+": "+why.Error(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, f := newLedger(t)
					w.stop()
					w.start(witnessedBy(f))
					pass(time.Minute)
					set := func(err error) {
						f.mu.Lock()
						defer f.mu.Unlock()
						fail(f, err)
					}
					if err := w.engine.MarkUnsaved(); err != nil {
						t.Fatalf("a mark that can be saved: got %v", err)
					}
					set(why)
					w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
					pass(time.Minute)
					if err := w.engine.MarkUnsaved(); !errors.Is(err, why) {
						t.Errorf("got %v, want %v", err, why)
					}
					set(nil)
					pass(time.Minute)
					if err := w.engine.MarkUnsaved(); err != nil {
						t.Errorf("afterwards: got %v", err)
					}
				})
			})
		}
	}
}

func TestChecksSuspendLaunching(t *testing.T) {
	var mu sync.Mutex
	tests := map[string]struct {
		guard  func(fail *error) leader.Detection
		says   string
		passes bool // once what it asks is right
	}{
		"tokens that the ledger knows nothing of": {
			func(fail *error) leader.Detection {
				return leader.Detection{Foreign: func(context.Context) ([]string, error) {
					mu.Lock()
					defer mu.Unlock()
					if *fail != nil {
						return []string{"writ@pve!w-1", "writ@pve!w-2"}, nil
					}
					return nil, nil
				}}
			}, "writ@pve!w-1, writ@pve!w-2", false,
		},
		"a host that can't be asked": {
			func(fail *error) leader.Detection {
				return leader.Detection{Foreign: func(context.Context) ([]string, error) {
					mu.Lock()
					defer mu.Unlock()
					return nil, *fail
				}}
			}, "has not been asked", true,
		},
		"a clock ahead of the host's": {
			func(fail *error) leader.Detection {
				return leader.Detection{HostTime: func(context.Context) (time.Time, error) {
					mu.Lock()
					defer mu.Unlock()
					if *fail != nil {
						return time.Now().Add(-31 * time.Second), nil
					}
					return time.Now(), nil
				}}
			}, "set both by the same time server", true,
		},
		"a clock behind the host's": {
			func(fail *error) leader.Detection {
				return leader.Detection{HostTime: func(context.Context) (time.Time, error) {
					mu.Lock()
					defer mu.Unlock()
					if *fail != nil {
						return time.Now().Add(31 * time.Second), nil
					}
					return time.Now().Add(29 * time.Second), nil
				}}
			}, "set both by the same time server", true,
		},
		"a disk that is full": {
			func(fail *error) leader.Detection {
				return leader.Detection{CheckSpace: func() error {
					mu.Lock()
					defer mu.Unlock()
					return *fail
				}}
			}, "short of room: it is wrong", true,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.stop()
				fail := errors.New("it is wrong")
				w.start(func(c *setup) { c.RollbackDetection = tt.guard(&fail) })
				pass(time.Second)
				d := order(web3())
				got := w.runToEnd(signed(t, d))
				w.wantOutcome(got, job.Unavailable)
				if !strings.Contains(got.Detail, tt.says) {
					t.Errorf("detail: got %q, want %q in it", got.Detail, tt.says)
				}
				w.wantTypes(d.Nonce)
				mu.Lock()
				fail = nil
				mu.Unlock()
				pass(2 * time.Minute)
				got = w.runToEnd(signed(t, d))
				if want := map[bool]job.Outcome{true: job.Succeeded, false: job.Unavailable}[tt.passes]; got.Outcome != want {
					t.Errorf("once it is right: got %s (%s), want %s", got.Outcome, got.Detail, want)
				}
			})
		})
	}
}

func TestRunningOpEndsWhileDiskIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		var full atomic.Bool
		w.start(func(c *setup) {
			c.RollbackDetection.CheckSpace = func() error {
				if full.Load() {
					return errors.New("12 MiB are free, 64 MiB are kept for endings")
				}
				return nil
			}
		})
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			full.Store(true)
			return h.CarryOut(l, "OK"), nil
		}
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
		w.wantOutcome(w.runToEnd(signed(t, another("rival"))), job.Unavailable)
	})
}

func TestClockSetBackSuspendsLaunching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		clock := new(roundClock)
		w.start(func(c *setup) { c.Clock = clock })
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
		clock.set(-time.Hour)
		pass(5 * time.Second)
		got := w.runToEnd(signed(t, another("rival")))
		w.wantOutcome(got, job.Unavailable)
		if !strings.Contains(got.Detail, "check the clock") {
			t.Errorf("detail: got %q", got.Detail)
		}
		clock.set(0)
		pass(5 * time.Second)
		w.host.Put(web3())
		if got := w.runToEnd(signed(t, another("rival"))); got.Outcome == job.Unavailable {
			t.Errorf("once it is set right: got %s (%s)", got.Outcome, got.Detail)
		}
	})
}

// After a restart, only the engine's own events show that the clock was set back. Notices are also sent while it is ahead.
func TestRestartComparesClockWithEnginesEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Succeeded)
		w.stop()
		sent := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "NoticeSent", Data: []byte(`{"at":"2100-01-01T00:00:00Z"}`)}
		if _, err := w.memory.Append(t.Context(), "notices-ops", eventstore.NoStream(), sent); err != nil {
			t.Fatal(err)
		}
		clock := new(roundClock)
		clock.set(-time.Hour)
		w.start(witnessedBy(f), func(c *setup) { c.Clock = clock })
		if got := w.runToEnd(signed(t, another("rival"))); !strings.Contains(got.Detail, "check the clock") {
			t.Errorf("an hour behind: got %s (%s)", got.Outcome, got.Detail)
		}
		clock.set(0)
		pass(2 * time.Minute)
		if err := w.engine.Suspended(); err != nil {
			t.Errorf("once it is right: %v", err)
		}
	})
}

func TestNothingIsLaunchedBeforeHostWasAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		asked := make(chan struct{})
		w.start(func(c *setup) {
			c.RollbackDetection.Foreign = func(ctx context.Context) ([]string, error) {
				select {
				case <-asked:
					return nil, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
		})
		d := order(web3())
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(30 * time.Second)
		w.wantTypes(d.Nonce, op.TypeStarted)
		close(asked)
		w.wantOutcome(w.engine.Wait(context.Background(), d.Nonce), job.Succeeded)
	})
}

// The host hasn't answered yet when the service stops, such as after a failed start.
func TestStopBeforeHostWasAskedRaisesNoAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		w.stop()
		w.forgetLog()
		before := f.now()
		w.start(witnessedBy(f), func(c *setup) {
			c.RollbackDetection.Foreign = func(ctx context.Context) ([]string, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		})
		synctest.Wait()
		w.stop()
		if got := w.log.String(); strings.Contains(got, "ALARM") || strings.Contains(got, "WARN") {
			t.Errorf("log: got %s, want neither alarm nor warning", got)
		}
		if got := f.now(); got != before {
			t.Errorf("mark: got position %d, want it left at %d", got.Position, before.Position)
		}
	})
}

// The mark can't be read until the very moment when the service stops.
func TestMarkIsNotReplacedWithoutComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		d, old := w.runAndRestore(t)
		newest := f.now()
		flaky := &seenFails{fakeWitness: f, err: errors.New("stale file handle")}
		w.over(t, old, func(c *setup) { c.RollbackDetection.HighWater = flaky })
		w.engine.Void(context.Background(), nonce("some other"), op.No{By: "alice", Reason: "changed my mind"})
		pass(time.Minute)
		synctest.Wait() // the service waits for its next try
		flaky.fail(nil)
		w.stop()
		if got := f.now(); got != newest {
			t.Errorf("mark: got position %d, want it left at %d", got.Position, newest.Position)
		}

		w.start(witnessedBy(f))
		w.runToEnd(signed(t, d))
		if n := w.host.Effects[d.Nonce]; n != 1 {
			t.Errorf("effects of one nonce: got %d, want 1", n)
		}
	})
}

// An old copy of the ledger may have ops as claimed that were launched since. Only the host's tokens reveal
// it.
func TestRecoveryWaitsUntilHostWasAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newLedger(t)
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
		pass(time.Minute)
		w.stop()
		keep, n := 0, 0
		for rec, err := range w.memory.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
			if err != nil {
				t.Fatal(err)
			}
			if n++; rec.Type == op.TypeStarted {
				keep, f.mark.Position, f.mark.Event = n, rec.Position, rec.ID
			}
		}
		away := make(chan struct{})
		foreign := func(context.Context) ([]string, error) {
			select {
			case <-away:
				return nil, nil
			default:
				return nil, errors.New("no route to host")
			}
		}
		w.over(t, copyOf(t, w.memory, keep), recovering(w), func(c *setup) {
			c.RollbackDetection = leader.Detection{HighWater: f, Foreign: foreign}
		})
		pass(time.Minute)
		if o := w.op(d.Nonce); o.State != op.StateStarted {
			t.Errorf("the host was not asked yet: got %s, want started", o.State)
		}
		close(away)
		pass(time.Minute)
		if o := w.op(d.Nonce); o.State != op.StateFailedClean {
			t.Errorf("the host remembers nothing more: got %s, want failed without effect", o.State)
		}
	})
}
