package engine_test

import (
	"context"
	"errors"
	"iter"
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
	"github.com/writ-pve/writ/domain/op"
)

func TestNoLaunchAfterStop(t *testing.T) {
	stopAt := map[string]func(w *world, stop func()){
		"reading facts": func(w *world, stop func()) { w.host.OnFacts = stop },
		"looking":       func(w *world, stop func()) { w.host.OnLook = stop },
		"claiming": func(w *world, stop func()) {
			w.store.Before = func(c storetest.AppendCall) {
				if c.Events[0].Type == op.TypeStarted {
					stop()
				}
			}
		},
		"announcing": func(w *world, stop func()) {
			w.store.Before = func(c storetest.AppendCall) {
				if c.Events[0].Type == op.TypeLaunching {
					stop()
				}
			}
		},
	}
	for name, at := range stopAt {
		t.Run(name, func(t *testing.T) {
			for range 20 { // select is fair, so one round proves little
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					var once sync.Once
					at(w, func() {
						once.Do(func() {
							go w.stop()
							time.Sleep(time.Millisecond)
						})
					})
					d := order(web3())
					w.engine.RunSignedJob(context.Background(), signed(t, d))
					w.stop()
					if w.host.LaunchCount() != 0 {
						t.Fatalf("launches after the stop: got %d, want 0", w.host.LaunchCount())
					}
					if o := w.op(d.Nonce); o.State != op.Absent && o.State != op.StateFailedClean {
						t.Errorf("state: got %s, want absent or failed, effect none", o.State)
					}
				})
			}
		})
	}
}

func TestStopDoesNotWaitForHangingHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		hang := hangingHost{w.host}
		w.stop()
		w.start(func(c *setup) { c.Host = hang })
		go w.engine.RunSignedJob(context.Background(), signed(t, order(web3())))
		synctest.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		began := time.Now()
		_ = w.engine.Stop(ctx)
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("stop took %s, it was given 1s", took)
		}
	})
}

type hangingHost struct{ host.Host }

func (hangingHost) Facts(ctx context.Context, _ op.Target) (op.Facts, error) {
	select {
	case <-ctx.Done():
		return op.Facts{}, ctx.Err()
	case <-time.After(time.Hour):
		return op.Facts{}, errors.New("timeout")
	}
}

func TestAnswerBlamesHangingHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(c *setup) { c.Host = hangingHost{c.Host} })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		a := w.engine.RunSignedJob(ctx, signed(t, order(web3())))
		w.wantOutcome(a, job.Unavailable)
		if !strings.Contains(a.Detail, "ledger or host did not answer in time") {
			t.Error(a.Detail)
		}
	})
}

func TestRefusalsCountedDuringStopAreRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		const knocks = 400
		open := make(chan struct{})
		w.host.OnFacts = func() { <-open }
		outOfScope := web3()
		outOfScope.VMID = 300
		d := order(outOfScope)
		var wg sync.WaitGroup
		for range knocks {
			wg.Go(func() { w.engine.RunSignedJob(context.Background(), signed(t, d)) })
		}
		synctest.Wait()
		go w.stop()
		synctest.Wait()
		close(open)
		wg.Wait()
		w.stop()
		got := len(w.refusals()) + w.counted(gate.OutOfScope)
		if got != knocks {
			t.Errorf("refusals on record: got %d, want %d", got, knocks)
		}
	})
}

func (w *world) counted(reason gate.Reason) int {
	w.t.Helper()
	var n int
	for e, err := range w.memory.ReadStream(context.Background(), eventstore.StreamID(op.GateStream(w.who.Instance)), 0) {
		if err != nil {
			break
		}
		var c op.RefusalsCounted
		if e.Type == op.TypeRefusalsCounted {
			if err := op.Unmarshal(e.Data, &c); err != nil {
				w.t.Fatalf("counts: %v", err)
			}
			n += c.ByReason[string(reason)]
		}
	}
	return n
}

func TestStopDoesNotWaitForRecovery(t *testing.T) {
	for name, meet := range map[string]func(w *world, hang chan struct{}) option{
		"that pauses": func(w *world, _ chan struct{}) option {
			w.host.Failures["FindTasks"] = 1 << 30
			return recovering(w)
		},
		"that waits for a reply": func(w *world, hang chan struct{}) option {
			w.host.HoldSearches = hang
			return recovering(w)
		},
		"that looks at the record": func(w *world, _ chan struct{}) option {
			var mute atomic.Bool
			w.host.Searcher = func(*hosttest.Host, *op.Launching) host.TaskSearch {
				mute.Store(true)
				return host.TaskSearch{Complete: true}
			}
			return func(c *setup) {
				recovering(w)(c)
				c.Store = muteStore{c.Store, &mute, false}
			}
		},
		"that reads the op again": func(w *world, _ chan struct{}) option {
			return func(c *setup) {
				recovering(w)(c)
				c.Store = muteStore{c.Store, new(atomic.Bool), true}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				leftLaunching(w)
				hang := make(chan struct{})
				defer close(hang)
				w.start(meet(w, hang))
				<-w.engine.Ready()
				pass(5 * time.Second)
				began := time.Now()
				w.stop()
				if took := time.Since(began); took > time.Second {
					t.Errorf("the stop took %s, want no time", took)
				}
			})
		})
	}
}

// A muteStore stops answering about ops.
type muteStore struct {
	eventstore.Store
	mute     *atomic.Bool
	readOnce bool // it is once an op was read
}

func (s muteStore) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	_, ofOp := op.NonceOfStream(string(stream))
	if ofOp && s.mute.Load() {
		return func(yield func(eventstore.Recorded, error) bool) {
			<-ctx.Done()
			yield(eventstore.Recorded{}, ctx.Err())
		}
	}
	if ofOp && s.readOnce {
		s.mute.Store(true)
	}
	return s.Store.ReadStream(ctx, stream, from)
}

func (s muteStore) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	if _, ofOp := op.NonceOfStream(string(stream)); !s.mute.Load() || !ofOp {
		return s.Store.Head(ctx, stream)
	}
	<-ctx.Done()
	return eventstore.Recorded{}, ctx.Err()
}

func TestWaitEndsWithEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Failures["Task"] = 1 << 30 // the task's result can't be read
		d := order(web3())
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(time.Second)
		began := time.Now()
		go func() {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			_ = w.engine.Stop(ctx) // in time it can't
		}()
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		w.wantOutcome(w.engine.Wait(ctx, d.Nonce), job.InFlight)
		if took := time.Since(began); took > 11*time.Second {
			t.Errorf("it took %s", took)
		}
	})
}
