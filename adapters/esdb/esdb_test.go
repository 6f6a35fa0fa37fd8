package esdb_test

import (
	"context"
	"errors"
	"iter"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/internal/slowtest"
)

var _ eventstore.Store = (*esdb.Store)(nil)

const ledgerID = "3f9c2ab41d6e4a70"

// serve serves a store on loopback until the test ends. addr may be empty.
func serve(t *testing.T, store eventstore.Store, addr string) (where string, stop func()) {
	t.Helper()
	return serveConfig(t, esdbserver.Config{Store: store, Writer: store}, addr)
}

func serveConfig(t *testing.T, cfg esdbserver.Config, addr string) (where string, stop func()) {
	t.Helper()
	server, err := esdbserver.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if addr == "" {
		addr = "127.0.0.1:0"
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	stopped := false
	stop = func() {
		if stopped {
			return
		}
		stopped = true
		now, cancel := context.WithCancel(context.Background())
		cancel() // abort running calls, as a crash does
		_ = server.Shutdown(now)
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(stop)
	return l.Addr().String(), stop
}

func options(addr string) esdb.Options {
	return esdb.Options{Connection: esdb.Secret("esdb://" + addr + "?tls=false")}
}

// create creates a ledger and opens it.
func create(t *testing.T, o esdb.Options) *esdb.Store {
	t.Helper()
	if err := esdb.Create(t.Context(), o, ledgerID); err != nil {
		t.Fatal(err)
	}
	return open(t, o)
}

func open(t *testing.T, o esdb.Options) *esdb.Store {
	t.Helper()
	s, err := esdb.Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func memory(*testing.T) eventstore.Store {
	return storetest.NewMemory("0000000000000000").Served()
}

func pebble(t *testing.T) eventstore.Store {
	t.Helper()
	o := pebblestore.Options{FS: vfs.NewMem()}
	if err := pebblestore.Create("ledger", "0000000000000000", o); err != nil {
		t.Fatal(err)
	}
	s, err := pebblestore.Open("ledger", o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// TestContractOnADatabase does the same with a strict server over memory.
func TestContractOverTheWire(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	addr, _ := serve(t, pebble(t), "")
	if err := esdb.Create(t.Context(), options(addr), ledgerID); err != nil {
		t.Fatal(err)
	}
	runContract(t, options(addr))
}

func runContract(t *testing.T, o esdb.Options) {
	t.Helper()
	again := func(t *testing.T) eventstore.Store { t.Helper(); return visibleTypes{open(t, o)} }
	storetest.Suite{
		Open: again,
		Reopen: func(t *testing.T, s eventstore.Store) eventstore.Store {
			t.Helper()
			s.(visibleTypes).Close()
			return again(t)
		},
		IDsOnly: true, Rounds: 20,
	}.Run(t)
}

// visibleTypes replaces zero bytes in event types, which the contract's tests use and esdbserver reserves.
type visibleTypes struct{ *esdb.Store }

func (v visibleTypes) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	events = slices.Clone(events)
	for i := range events {
		events[i].Type = strings.ReplaceAll(events[i].Type, "\x00", "\u2400")
	}
	return v.Store.Append(ctx, stream, expected, events...)
}

func (v visibleTypes) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range v.Store.ReadStream(ctx, stream, from) {
			e.Type = strings.ReplaceAll(e.Type, "\u2400", "\x00")
			if !yield(e, err) {
				return
			}
		}
	}
}

// settle repeats an append until the answer is definite, as callers must.
func settle(
	ctx context.Context, s eventstore.Store, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	for {
		done, err := s.Append(ctx, stream, expected, events...)
		if err == nil || eventstore.Definite(err) || ctx.Err() != nil {
			return done, err
		}
		pause := time.NewTimer(time.Millisecond)
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
	}
}

// happened returns an event with an id for each number.
func happened(n int) eventstore.Proposed {
	return eventstore.Proposed{
		ID:   eventstore.EventID{1, byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)},
		Type: "Happened", Data: []byte(`{}`), Metadata: []byte(`{}`),
	}
}

func ids(t *testing.T, s eventstore.Store, stream eventstore.StreamID) []eventstore.EventID {
	t.Helper()
	var all []eventstore.EventID
	for e, err := range s.ReadStream(t.Context(), stream, 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, e.ID)
	}
	return all
}
