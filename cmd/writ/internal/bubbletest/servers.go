package bubbletest

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/internal/porttest"
)

// ServeCluster serves a simulated cluster until the test ends. how.Addr must begin with 127.0.0.1:0.
func ServeCluster(tb testing.TB, sim *pvesim.Sim, how pvesim.Listen) *pvesim.Server {
	tb.Helper()
	n := current.Load()
	if n != nil {
		how.Addr, how.Within = strings.Replace(how.Addr, "127.0.0.1:0", porttest.Refusing(tb), 1), true
	}
	server, err := sim.Start(how)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = server.Close() })
	if n != nil {
		n.change(func() { n.clusters = append(n.clusters, server) })
	}
	return server
}

// Serve runs an HTTP server until the test ends.
func Serve(tb testing.TB, handler http.Handler) *httptest.Server {
	tb.Helper()
	l, err := localenv.Listen(tb.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}}
	server.Start()
	tb.Cleanup(server.Close)
	return server
}

// ShareDatabase connects the bubble's instances to one ledger in memory, in place of EventStoreDB. It returns the connection
// string for their configuration.
func ShareDatabase(t *testing.T, id eventstore.LedgerID) (connection string) {
	shared := storetest.NewMemory(id)
	replace(t, &ledger.OpenDatabase, func(context.Context, esdb.Options) (ledger.Database, error) {
		return Database{storetest.NewFaulty(shared)}, nil
	})
	return "esdb://" + porttest.Refusing(t) + "?tls=false"
}

// A Database is one connection to the ledger of [ShareDatabase].
type Database struct{ *storetest.Faulty }

// Name implements [ledger.Database].
func (Database) Name() string { return "memory" }

// Health implements [ledger.Database].
func (db Database) Health(ctx context.Context) error {
	if _, err := db.EventFrom(ctx, 0); errors.Is(err, storetest.ErrInjected) {
		return err
	}
	return nil
}

// Close implements [ledger.Database].
func (Database) Close() error { return nil }
