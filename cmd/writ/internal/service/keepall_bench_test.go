//go:build slow || long

package service

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdbserver/esdbservertest"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

// everyKeepWithin is how soon all keeps of a full recycle bin must be on record.
const everyKeepWithin = 15 * time.Second

// BenchmarkKeepAll keeps 1,000 guests with one command, under the default rate limit. The baseline is the time in which a tool has
// removed them. Run it with -benchtime 1x.
func BenchmarkKeepAll(b *testing.B) {
	guests := 1000 / *ciShrink
	b.Run("embedded", func(b *testing.B) {
		for b.Loop() {
			benchKeepAll(b, newCISite(b, guests+1), guests)
		}
	})
	b.Run("database", func(b *testing.B) {
		for b.Loop() {
			s := newCISite(b, guests+1)
			s.useDatabase()
			benchKeepAll(b, s, guests)
		}
	})
}

// useDatabase puts the ledger into a server that speaks EventStoreDB's protocol on loopback, and has its events in memory.
func (s *binSite) useDatabase() {
	s.tb.Helper()
	behind := esdbservertest.Strict(storetest.NewMemory("0000000000000000").Served(), esdbservertest.Options{})
	server, err := eventserver.Start("127.0.0.1:0", behind, config.EventAccess{})
	s.must(err)
	s.tb.Cleanup(func() { _ = server.Stop(canceledContext()) })

	store, own := &s.conf.Store, s.tb.TempDir()
	store.Embedded.Path, store.EventStoreDB.Connection = "", "esdb://"+server.Addr+"?tls=false"
	store.Views, store.HighWater = filepath.Join(own, "views"), filepath.Join(own, "high-water")
	s.must(ledger.Create(s.tb.Context(), filepath.Join(own, "ledger"), faultLedger, store.EventStoreDB))
}

func benchKeepAll(b *testing.B, s *binSite, guests int) {
	b.Helper()
	s.pace.Start, s.conf.Limits.RequestsPerSecond = 0, 100
	s.start()
	s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
	removal := newCITool(b, s.service.GatewayURL, ciPoll).removeAll(b, firstInBin, guests)
	s.awaitWaiting(guests)
	s.sim.SetLoad(cluster.Load{Request: ciLoad.Request})

	began := time.Now()
	code, said := writtest.Run(b, approvals.Commands, "keep", "--removed-by", ciClient, "--url", s.service.URL)
	back := time.Since(began)

	keeps, last := 0, began
	for e, err := range s.service.Store.ReadAll(b.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		s.must(err)
		if e.Type == bin.TypeKept {
			keeps, last = keeps+1, e.RecordedAt
		}
	}
	if code != console.ExitOK || keeps != guests || last.Sub(began) > everyKeepWithin {
		b.Errorf("got exit code %d, and %d keeps after %s: %.500s", code, keeps, last.Sub(began), said)
	}

	b.ReportMetric(removal.Seconds(), "s-removal")
	b.ReportMetric(last.Sub(began).Seconds(), "s-on-record")
	b.ReportMetric(back.Seconds(), "s-back")
}
