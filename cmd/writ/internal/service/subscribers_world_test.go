//go:build slow || long

package service_test

import (
	"context"
	"io"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A countingStore counts the reads of ops: of their streams, and of their events by subscriptions.
type countingStore struct {
	eventstore.Store

	reads *atomic.Int64
}

func (s countingStore) count(stream eventstore.StreamID) {
	if strings.HasPrefix(string(stream), op.StreamPrefix) {
		s.reads.Add(1)
	}
}

func (s countingStore) ReadStream(ctx context.Context, id eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	s.count(id)
	return s.Store.ReadStream(ctx, id, from)
}

func (s countingStore) Subscribe(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for n, err := range s.Store.Subscribe(ctx, after, f) {
			if s.count(n.Event.Stream); !yield(n, err) {
				return
			}
		}
	}
}

// readsOfDestroy returns how often the service reads ops for one destroy.
func readsOfDestroy(t *testing.T, subscribers int) (reads int64) {
	t.Helper()
	bubbletest.Run(t, func(t *testing.T) {
		w, counter := servicetest.NewWorld(t), new(atomic.Int64)
		restartWithout(w, "", func(s eventstore.Store) eventstore.Store { return countingStore{s, counter} })
		<-w.Service.Ready()
		ctx, leave := context.WithCancel(t.Context())
		received := make(chan string, subscribers)
		for range subscribers {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, w.Service.URL+"/v1/events?from=now", nil)
			sitetest.NoError(t, err)
			answer, err := writtest.Client.Do(r)
			sitetest.NoError(t, err)
			defer answer.Body.Close()
			go func() {
				events, _ := io.ReadAll(answer.Body) // until it leaves
				received <- string(events)
			}()
		}
		w.Destroy("105")
		clocktest.Pass(time.Second)
		reads = counter.Load()
		leave()
		for range subscribers {
			if events := <-received; !strings.Contains(events, op.TypeSucceeded) {
				t.Errorf("a subscriber got %.300s", events)
			}
		}
	})
	return reads
}

// This counts what BenchmarkLargeLedger times.
func TestSubscribersAddNoReadsToAnOp(t *testing.T) {
	const many = 60
	if one, all := readsOfDestroy(t, 1), readsOfDestroy(t, many); all >= one+many/2 {
		t.Errorf("got %d reads with one subscriber, and %d with %d", one, all, many)
	}
}

func TestFromNowBeginsAtEndOfEitherStore(t *testing.T) {
	for store, newWorld := range map[string]func(*testing.T, ...string) *servicetest.World{
		"embedded": servicetest.NewWorld,
		"database": func(t *testing.T, _ ...string) *servicetest.World {
			t.Helper()
			w, first, _ := servicetest.NewReplicas(t)
			w.Conf = &first
			w.Start()
			return w
		},
	} {
		t.Run(store, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newWorld(t)
				lengthenLedger(w)
				restartWithout(w, "recoveryqueue", nil)

				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				r, err := http.NewRequestWithContext(ctx, http.MethodGet, w.Service.URL+"/v1/events?from=now", nil)
				sitetest.NoError(t, err)
				answer, err := writtest.Client.Do(r)
				sitetest.NoError(t, err)
				defer answer.Body.Close()

				viewtest.NewStory(t, w.Service.Store, viewtest.Nonce(1)).Voided()
				events, _ := io.ReadAll(answer.Body) // until the timeout
				if strings.Contains(string(events), "filler-") || !strings.Contains(string(events), op.TypeVoided) {
					t.Errorf("got %.300s, want only the new event", events)
				}
			})
		})
	}
}
