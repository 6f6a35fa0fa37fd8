package esdbserver_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

type panicking struct{ *storetest.Memory }

func (panicking) Head(context.Context, eventstore.StreamID) (eventstore.Recorded, error) {
	panic("a bug")
}

// Clients must not see the reason for a panic.
func TestPanicEndsOnlyItsCall(t *testing.T) {
	store := panicking{newSystemStore()}
	var log strings.Builder
	n := start(t, esdbserver.Config{Store: store, Writer: store, Log: textLog(&log)})
	if got, want := outcome(n, "s", noStream, event("T", "x")), "Internal"; got != want {
		t.Errorf("append: got %q, want %q", got, want)
	}
	if got, want := n.delete("s", anyState), "Internal"; got != want {
		t.Errorf("delete: got %q, want %q", got, want)
	}
	_, err := n.read(t, ofStream("s"))
	if status.Code(err) != codes.Internal || strings.Contains(err.Error(), "a bug") {
		t.Errorf("read: got %v, want an internal error without details", err)
	}
	if got := n.events(t, ofAll); got != "" {
		t.Errorf("another call: got %q, want an empty ledger", got)
	}
	if !strings.Contains(log.String(), "a bug") {
		t.Errorf("the log lacks the reason:\n%s", log.String())
	}
}

// A waiting store blocks appends until goOn is closed.
type waiting struct {
	*storetest.Memory
	begun, goOn chan struct{}
}

func (w waiting) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	w.begun <- struct{}{}
	<-w.goOn
	return w.Memory.Append(ctx, stream, expected, events...)
}

func TestShutdownWaitsForAppends(t *testing.T) {
	for name, patient := range map[string]bool{"in time": true, "timeout": false} {
		t.Run(name, func(t *testing.T) {
			w := waiting{newSystemStore(), make(chan struct{}), make(chan struct{})}
			server, err := esdbserver.New(esdbserver.Config{Store: w, Writer: w})
			if err != nil {
				t.Fatal(err)
			}
			n, served := listen(t, server)
			answered := make(chan string, 1)
			go func() { answered <- outcome(n, "s", noStream, event("T", "x")) }()
			<-w.begun
			ctx, cancel := context.WithCancel(t.Context())
			stopped := make(chan error, 1)
			go func() { stopped <- server.Shutdown(ctx) }()
			if !patient {
				cancel()
				if got, want := <-answered, "Unavailable"; got != want {
					t.Errorf("aborted append: got %q, want %q", got, want)
				}
			}
			close(w.goOn)
			err = <-stopped
			if patient != (err == nil) || (err != nil && !strings.Contains(err.Error(), "1 appends or deletes were aborted")) {
				t.Errorf("shutdown: got %v, want an error only after a timeout", err)
			}
			if patient {
				if got, want := <-answered, "done: 0"; got != want {
					t.Errorf("got %q, want %q", got, want)
				}
			}
			if err := <-served; err != nil {
				t.Errorf("serve: %v", err)
			}
			cancel()
		})
	}
}

func TestShutdownIgnoresSlowSubscriber(t *testing.T) {
	store := newSystemStore()
	server, err := esdbserver.New(esdbserver.Config{Store: store, Writer: store})
	if err != nil {
		t.Fatal(err)
	}
	n, served := listen(t, server)
	narrow := dial(t, n.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithInitialWindowSize(64<<10), grpc.WithInitialConnWindowSize(64<<10))
	slow := (&node{streams: streams.NewStreamsClient(narrow)}).subscribe(t, ofAll)
	quick := n.subscribe(t, ofAll)
	if got, want := slow.words(1)+" "+quick.words(1), "caught-up caught-up"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	for i := range 10 {
		n.must(t, "s", int64(i)-1, event("T", strings.Repeat("x", 100<<10)))
		if _, err := quick.Recv(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := server.Shutdown(ctx); err != nil {
		t.Errorf("shutdown: got %v, want no error", err)
	}
	if err := <-served; err != nil {
		t.Errorf("serve: %v", err)
	}
}

func TestServeReturnsListenerError(t *testing.T) {
	server, err := esdbserver.New(esdbserver.Config{Store: newSystemStore()})
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Serve(brokenListener{}); err == nil || !strings.Contains(err.Error(), "no more") {
		t.Errorf("got %v, want the listener's error", err)
	}
	if _, err := esdbserver.New(esdbserver.Config{}); err == nil {
		t.Error("New accepted a configuration without a store")
	}
}

type brokenListener struct{}

func (brokenListener) Accept() (net.Conn, error) { return nil, errors.New("no more") }
func (brokenListener) Close() error              { return nil }
func (brokenListener) Addr() net.Addr            { return &net.TCPAddr{} }
