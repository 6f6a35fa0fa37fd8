//go:build slow || long

package apiclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

const storesLedger = eventstore.LedgerID("3f9c2ab41d6e4a70")

// stores returns each store there is, under the name that its cursors bear.
func stores(t *testing.T) map[string]eventstore.Store {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "ledger")
	if err := pebblestore.Create(dir, storesLedger, pebblestore.Options{}); err != nil {
		t.Fatal(err)
	}
	embedded, err := pebblestore.Open(dir, pebblestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := embedded.Close(); err != nil {
			t.Error(err)
		}
	})
	return map[string]eventstore.Store{"memory": storetest.NewMemory(storesLedger), "pebble": embedded, "esdb": overTheWire(t)}
}

// overTheWire returns a ledger in a database: writ's own server of EventStoreDB's
// protocol, and the adapter for it.
func overTheWire(t *testing.T) eventstore.Store {
	t.Helper()
	behind := storetest.NewMemory("0000000000000000").Served()
	server, err := eventserver.Start("127.0.0.1:0", esdbserver.Config{Store: behind, Writer: behind}, config.EventAccess{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		now, cancel := context.WithCancel(context.Background())
		cancel() // there are no calls left to wait for
		_ = server.Stop(now)
	})
	o := esdb.Options{Connection: esdb.Secret(server.URL)}
	if err := esdb.Create(t.Context(), o, storesLedger); err != nil {
		t.Fatal(err)
	}
	s, err := esdb.Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// idle is an engine of which nothing is asked here, and an empty queue.
type idle struct{ httpapi.Engine }

func (idle) List(context.Context) ([]recoveryqueue.Item, error) { return nil, nil }

func (idle) LeftProtected(context.Context) ([]recoveryqueue.Item, error) { return nil, nil }

// serveLedger serves a ledger and returns a client for it.
func serveLedger(t *testing.T, name string, store eventstore.Store) *Client {
	t.Helper()
	api, err := httpapi.New(httpapi.Config{
		Engine: idle{}, Ledger: store, StoreName: name, Queue: idle{}, QueueLag: func() projections.Lag { return projections.Lag{} },
		Log: slog.New(slog.DiscardHandler), Now: clocktest.Clock{}.Now,
	})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := api.Server(nil)
	ended := make(chan error, 1)
	go func() { ended <- api.Serve(srv, l) }()
	t.Cleanup(func() {
		api.Drain()
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := errors.Join(srv.Shutdown(ctx), <-ended); err != nil {
			t.Errorf("stop: %v", err)
		}
	})
	c, err := Flags{URL: "http://" + l.Addr().String()}.Open()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A gathered is what a follower is given, one at a time.
type gathered struct {
	t        *testing.T
	messages chan client.Event
	cancel   context.CancelFunc
}

func gather(t *testing.T, c *Client, q client.EventQuery) *gathered {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	g := &gathered{t: t, messages: make(chan client.Event), cancel: cancel}
	var running sync.WaitGroup
	running.Go(func() {
		defer close(g.messages)
		for e, err := range c.API().Events(ctx, q) {
			if err != nil {
				return
			}
			select {
			case g.messages <- e:
			case <-ctx.Done():
			}
		}
	})
	t.Cleanup(func() { cancel(); running.Wait() })
	return g
}

func (g *gathered) next() client.Event {
	g.t.Helper()
	e, open := <-g.messages
	if !open {
		g.t.Fatal("the stream ended")
	}
	return e
}

func (g *gathered) event() record.LedgerEvent {
	g.t.Helper()
	e := g.next()
	if e.Value == nil {
		g.t.Fatalf("got %+v, want a decoded event", e)
	}
	return e.LedgerEvent
}

func firstError(t *testing.T, c *Client, after string) error {
	for _, err := range c.API().Events(t.Context(), client.EventQuery{After: after}) {
		return err
	}
	return nil
}

// tell puts the lives of some ops on record.
func tell(t *testing.T, store eventstore.Store, from, n uint64) {
	t.Helper()
	for i := from; i < from+n; i++ {
		s := viewtest.NewStory(t, store, viewtest.Nonce(i))
		s.Started()
		s.Launching()
		s.Running(fmt.Sprintf("UPID:pve1:%d:", i))
		s.Succeeded()
	}
}

// Only positions and times may differ.
func TestStreamIsTheSameForEveryStore(t *testing.T) {
	seen := map[string][]string{}
	for name, store := range stores(t) {
		c := serveLedger(t, name, store)
		tell(t, store, 0, 20)
		note := func(what string, e record.LedgerEvent) {
			seen[name] = append(seen[name], fmt.Sprintf("%s %s@%d %s %s %s %s %s",
				what, e.Stream, e.Revision, e.Type, e.ID, e.Data, e.Metadata, e.Withheld))
		}
		all := gather(t, c, client.EventQuery{})
		var cursors []string
		for range 80 {
			e := all.event()
			note("on record", e)
			cursors = append(cursors, e.Cursor)
		}
		if m := all.next(); !m.CaughtUp {
			t.Errorf("%s: then %+v, want caught-up", name, m)
		}
		tell(t, store, 100, 2)
		for range 8 {
			note("live", all.event())
		}
		all.cancel()
		// A break at any place, then the rest.
		for _, at := range []int{0, 1, 39, 78} {
			again := gather(t, c, client.EventQuery{After: cursors[at]})
			note("again", again.event())
			again.cancel()
		}
		some := gather(t, c, client.EventQuery{
			Types: []string{"OpSucceeded", "OpLaunching"}, Streams: []string{"op-" + strings.Repeat("0", 30)},
		})
		for range 10 {
			note("filtered", some.event())
		}
		some.cancel()
		for _, foreign := range []string{
			"3f9c2ab41d6e4a70:other:1", "0000000000000000:" + name + ":1", "3f9c2ab41d6e4a70:" + name + ":9999999999",
		} {
			var p *route.Problem
			if err := firstError(t, c, foreign); !errors.As(err, &p) || p.Status != 412 {
				t.Errorf("%s: cursor %s: %v, want 412", name, foreign, err)
			} else {
				seen[name] = append(seen[name], "refused "+p.Reason)
			}
		}
	}
	for name, lines := range seen {
		for i, want := range seen["memory"] {
			if i >= len(lines) || lines[i] != want {
				t.Fatalf("line %d\non %s: %s\non memory: %s", i, name, lines[min(i, len(lines)-1)], want)
			}
		}
	}
	if len(seen["memory"]) < 100 {
		t.Errorf("%d things seen, want all", len(seen["memory"]))
	}
}

// Events arrive within milliseconds of the append. A busy machine delays many of them, but polling would delay all.
func TestStreamLatency(t *testing.T) {
	for name, store := range stores(t) {
		c := serveLedger(t, name, store)
		g := gather(t, c, client.EventQuery{})
		if m := g.next(); !m.CaughtUp {
			t.Fatalf("%s: %+v, want caught-up", name, m)
		}
		var took []time.Duration
		for i := range uint64(51) {
			story := viewtest.NewStory(t, store, viewtest.Nonce(i))
			story.Started()
			began := time.Now()
			g.event()
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		if fast := took[len(took)/10]; fast > 50*time.Millisecond {
			t.Errorf("%s: nine in ten events took more than %s, want 50ms at most", name, fast)
		}
	}
}

func TestSlowFollowersBlockNothing(t *testing.T) {
	for name, store := range stores(t) {
		c := serveLedger(t, name, store)
		slow, quick := gather(t, c, client.EventQuery{}), gather(t, c, client.EventQuery{})
		slow.next()
		quick.next()
		const ops = 300
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range 4 * ops {
				quick.event()
			}
		}()
		tell(t, store, 0, ops)
		select {
		case <-done:
		case <-time.After(30 * time.Second):
			t.Errorf("%s: the quick follower was held up", name)
		}
		quick.cancel()
		slow.cancel()
	}
}

func TestStreamSendsCredentials(t *testing.T) {
	refusing := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, "<h1>welcome</h1>")
	})}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = refusing.Serve(l) }()
	defer refusing.Close()
	c, err := Flags{URL: "http://" + l.Addr().String()}.Open()
	if err != nil {
		t.Fatal(err)
	}
	err = firstError(t, c, "")
	if err == nil || !strings.Contains(err.Error(), "not one of writ's") {
		t.Errorf("a page in place of a stream: %v, want it named", err)
	}
	_ = refusing.Close()
	if err := firstError(t, c, ""); !errors.Is(err, syscall.ECONNREFUSED) || strings.Contains(err.Error(), "/v1/events") {
		t.Errorf("no server: %v, want a lost connection without the URL", err)
	}
}
