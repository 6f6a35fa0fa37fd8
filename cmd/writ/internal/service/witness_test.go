package service

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections/attempts"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestOlderLedgerNoticesKeep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const first, second = "guest-105", "guest-106-0123456789abcdef"
		w := &faultWorld{t: t, store: storetest.NewMemory(faultLedger)}
		w.startCluster(pvesim.QEMU)
		host, err := proxmox.New(w.conf, nil)
		w.must(err)
		t.Cleanup(host.Close)
		// Each event is the first of its stream.
		record := func(s *Service, stream, data string) {
			_, err := s.Store.Append(t.Context(), eventstore.StreamID(stream), eventstore.NoStream(), eventstore.Proposed{
				ID: eventstore.EventID{byte(len(stream))}, Type: "GuestKept", Data: []byte(data),
			})
			w.must(err)
		}
		ledgerWith := func(events ...string) *Service {
			s := &Service{
				Host: host, Store: &ledger.Ledger{Store: storetest.NewMemory(faultLedger)},
				views: views{announcedAttempts: attempts.New(viewtest.NewMemory())},
			}
			for event := range slices.Chunk(events, 2) {
				record(s, event[0], event[1])
			}
			return s
		}
		want := func(what string, s *Service, entries, foreign int) []string {
			t.Helper()
			got, err := (rollbackChecks{s}).foreignAttempts(t.Context())
			if n := strings.Count(w.sim.UserConfig(), launcher+"!k-"); err != nil || n != entries || len(got) != foreign {
				t.Fatalf("%s: got %d entries, foreign %q, %v; want %d and %d", what, n, got, err, entries, foreign)
			}
			return got
		}

		newest := ledgerWith(first, `{}`, second, `{"by":"alice"}`)
		for _, stream := range []string{first, second, second, first} {
			w.must((rollbackChecks{newest}).markOnHost(t.Context(), stream, 0))
			want("the newest ledger", newest, 1, 0)
		}
		if err := (rollbackChecks{newest}).markOnHost(t.Context(), first, 1); err == nil {
			t.Error("an event that isn't on record got an entry")
		}
		want("another event at that revision", ledgerWith(first, `{}`, second, `{"by":"bob"}`), 1, 1)
		old := ledgerWith(first, `{}`)
		unknown := want("an older ledger", old, 1, 1)
		w.must((rollbackChecks{old}).markOnHost(t.Context(), first, 0))
		want("an older ledger with an entry of its own", old, 2, 1)

		head, err := old.Store.Head(t.Context(), first)
		w.must(err)
		old.provenance = leader.Provenance{Accepted: map[string]eventstore.Position{unknown[0]: head.Position}}
		want("an accepted ledger", old, 2, 0)
		record(old, second, `{"by":"carol"}`)
		w.must((rollbackChecks{old}).markOnHost(t.Context(), second, 0))
		want("an accepted ledger after its next keep", old, 1, 0)
		want("the ledger that was given up", newest, 1, 1)

		if _, _, others, err := host.Access.OwnTokens(t.Context(), head.RecordedAt); err != nil || others != nil {
			t.Errorf("doctor: got %q, %v; want no foreign tokens", others, err)
		}
	})
}
