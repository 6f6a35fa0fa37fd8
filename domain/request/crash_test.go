package request_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// crashAtAppend cuts the process off at its n-th append from now on, which may still be recorded. Appends returns how many
// there were.
func (w *world) crashAtAppend(n int, fault storetest.Fault) (appends func() int) {
	base, count, store := 0, 0, w.store
	store.Change(func(f *storetest.Faulty) {
		f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
			w.host.Lock()
			defer w.host.Unlock()
			if base == 0 {
				base = c.N
			}
			count = c.N - base + 1
			if count != n {
				return 0
			}
			return fault
		}
		f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
			if base > 0 && c.N-base+1 >= n {
				store.Cut()
			}
		}
	})
	return func() int { return count }
}

// The next leader ends the request as people were told, and the guest is destroyed at most once.
func TestCrashAtEveryAppend(t *testing.T) {
	for name, scenario := range map[string]struct {
		run func(ctx context.Context, t *testing.T, w *world, r request.Request) error
		end func(t *testing.T, w *world, r request.Request)
	}{
		"approved": {
			func(ctx context.Context, t *testing.T, w *world, r request.Request) error {
				for _, who := range []string{"alice", "bob"} {
					if _, err := w.desk.Approve(ctx, desk, r.Nonce, sign(t, r, signer(who))); err != nil {
						return err
					}
				}
				return nil
			},
			func(t *testing.T, w *world, r request.Request) {
				if h := w.history(r.Nonce); h.State != request.StateSubmitted || w.host.Launched(r.Nonce) > 1 {
					t.Errorf("the request is %s, and the guest died %d times", h.State, w.host.Launched(r.Nonce))
				}
				// One whose request was announced and not sent waits for recovery, or for a person.
				if o := w.op(r.Nonce); o.State == op.Absent || o.State == op.StateVoided {
					t.Errorf("the op is %s", o.State)
				}
			},
		},
		"withdrawn": {
			func(ctx context.Context, t *testing.T, w *world, r request.Request) error {
				if _, err := w.desk.Approve(ctx, desk, r.Nonce, sign(t, r, signer("alice"))); err != nil {
					return err
				}
				_, err := w.desk.Withdraw(ctx, agent, r.Nonce, "changed my mind")
				return err
			},
			func(t *testing.T, w *world, r request.Request) {
				if h := w.history(r.Nonce); h.State != request.StateWithdrawn || w.host.Launched(r.Nonce) > 0 {
					t.Errorf("the request is %s, and the guest died %d times", h.State, w.host.Launched(r.Nonce))
				}
			},
		},
	} {
		for n := 1; ; n++ {
			reached := 0
			for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed} {
				t.Run(fmt.Sprintf("%s, append %d, fault %d", name, n, fault), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						w := newWorld(t)
						r := w.request()
						appends := w.crashAtAppend(n, fault)
						ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
						defer cancel()
						first := scenario.run(ctx, t, w, r)
						synctest.Wait()
						reached = appends()
						w.restart()
						// Reconcile alone ends what can be ended without people.
						w.reconcile(t)
						if first != nil {
							// Callers without an answer try again.
							if err := scenario.run(t.Context(), t, w, r); err != nil && !strings.Contains(err.Error(), "withdrawn") {
								t.Errorf("again: %v", err)
							}
						}
						for range 2 { // an interrupted op is tried again, and the request ends once it has started
							clocktest.Pass(time.Minute)
							w.reconcile(t)
						}
						scenario.end(t, w, r)
					})
				})
			}
			if reached < n {
				break
			}
		}
	}
}

func (w *world) reconcile(t *testing.T) {
	t.Helper()
	if err := w.desk.Reconcile(t.Context()); err != nil {
		t.Errorf("reconcile: %v", err)
	}
	synctest.Wait()
}
