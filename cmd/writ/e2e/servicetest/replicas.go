package servicetest

import (
	"path/filepath"
	"sync"
	"testing"

	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

const sharedLedger = "3f9c2ab41d6e4a70"

// NewReplicas returns the configurations of two instances that share a ledger.
func NewReplicas(t *testing.T) (w *World, first, second config.Config) {
	t.Helper()
	if bubbletest.Active() {
		return newReplicas(t, bubbletest.ShareDatabase(t, sharedLedger))
	}
	w, first, second, _ = NewReplicasWithOutage(t)
	return w, first, second
}

// NewReplicasWithOutage also returns a function that stops the database. That is a real server, so it can't run in a bubble.
func NewReplicasWithOutage(t *testing.T) (w *World, first, second config.Config, outage func()) {
	t.Helper()
	behind := storetest.NewMemory("0000000000000000").Served()
	server, err := eventserver.Start("127.0.0.1:0", esdbservertest.Strict(behind, esdbservertest.Options{}), config.EventAccess{})
	if err != nil {
		t.Fatal(err)
	}
	outage = sync.OnceFunc(func() { _ = server.Stop(AlreadyCanceled()) })
	t.Cleanup(outage)
	w, first, second = newReplicas(t, "esdb://"+server.Addr+"?tls=false")
	if err := ledger.Create(t.Context(), filepath.Join(t.TempDir(), "x"), sharedLedger, w.Conf.Store.EventStoreDB); err != nil {
		t.Fatal(err)
	}
	return w, first, second, outage
}

func newReplicas(t *testing.T, connection string) (w *World, first, second config.Config) {
	t.Helper()
	w = NewSite(t)
	w.Conf.Store.Embedded.Path, w.Conf.Store.EventStoreDB.Connection = "", connection
	instance := func(name string) config.Config {
		c, own := *w.Conf, t.TempDir()
		c.Instance, c.Store.Views, c.Store.HighWater = name, filepath.Join(own, "views"), filepath.Join(own, "high-water")
		c.Serve.ProxmoxChanges = filepath.Join(own, "changes")
		return c
	}
	return w, instance("first"), instance("second")
}
