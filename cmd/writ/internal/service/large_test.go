//go:build slow || long

package service

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// everydayQuestions returns the routes behind the everyday commands, with pages of some size.
func everydayQuestions(rows int) []string {
	all := []string{
		"/v1/status", "/v1/bin", "/v1/standing?recent=true", "/v1/policy/powers", "/v1/policy/powers?vmid=9000", "/v1/recovery", "/v1/people",
		"/v1/requests?state=open", "/v1/stories?limit=1&guest=ci-runner", "/v1/stories?limit=1&guest=9000", "/v1/audit/guest?guest=ci-runner",
	}
	for _, list := range []string{"/v1/ops?", "/v1/applied?", "/v1/requests?", "/v1/activity?decisions=true&keeps_once=true&"} {
		for _, guest := range []string{"", "&guest=ci-runner", "&guest=9000", "&guest=build-7", "&guest=web-7"} {
			all = append(all, fmt.Sprint(list, "limit=", rows, guest))
		}
	}
	return all
}

// agedInBin is how many guests wait in the recycle bin of an aged site. They have the CI system's VMIDs, whose streams are long.
const agedInBin = 5

// newAgedSite returns a site for an installation of fillLedger, with a cluster.
func newAgedSite(tb testing.TB, dir string) *binSite {
	tb.Helper()
	s := &binSite{tb: tb, nodes: []string{"pve1"}, guests: 1, requests: make(map[string]int)}
	var err error
	s.conf, err = config.Load(filepath.Join(dir, config.FileName), []string{
		"WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE=" + writtest.File(tb, "secret", benchSecret), "WRIT_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=writ-1",
		"WRIT_LIMITS_REQUESTS_PER_SECOND=100000",
	})
	s.must(err)
	s.startCluster(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	for i := range agedInBin {
		_, err = s.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: firstCIVMID + i, Name: "ci-runner", Disks: []string{"local-lvm:1"}})
		s.must(err)
	}
	return s
}

// A cost is what one answer has read. It travels in the context, so background work doesn't count.
type cost struct{ calls, events, rows atomic.Int64 }

type costKey struct{}

func costIn(ctx context.Context) *cost {
	if c, ok := ctx.Value(costKey{}).(*cost); ok {
		return c
	}
	return new(cost)
}

func counted[T any](n *atomic.Int64, all iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for each, err := range all {
			if n.Add(1); !yield(each, err) {
				return
			}
		}
	}
}

type meteredStore struct{ eventstore.Store }

func (s meteredStore) ReadStream(ctx context.Context, id eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	costIn(ctx).calls.Add(1)
	return counted(&costIn(ctx).events, s.Store.ReadStream(ctx, id, from))
}

func (s meteredStore) ReadAll(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	costIn(ctx).calls.Add(1)
	return counted(&costIn(ctx).events, s.Store.ReadAll(ctx, after, f))
}

func (s meteredStore) Head(ctx context.Context, id eventstore.StreamID) (eventstore.Recorded, error) {
	costIn(ctx).calls.Add(1)
	return s.Store.Head(ctx, id)
}

func (s meteredStore) EventFrom(ctx context.Context, p eventstore.Position) (eventstore.Recorded, error) {
	costIn(ctx).calls.Add(1)
	return s.Store.EventFrom(ctx, p)
}

type meteredView struct{ projections.ViewStore }

func (v meteredView) Snapshot(ctx context.Context, read func(projections.ViewReader) error) error {
	return v.ViewStore.Snapshot(ctx, func(rows projections.ViewReader) error { return read(meteredRows{rows}) })
}

type meteredRows struct{ projections.ViewReader }

func (r meteredRows) Get(ctx context.Context, key string) ([]byte, bool, error) {
	costIn(ctx).rows.Add(1)
	return r.ViewReader.Get(ctx, key)
}

func (r meteredRows) Scan(ctx context.Context, prefix string) iter.Seq2[projections.Entry, error] {
	return r.ScanFrom(ctx, prefix, "")
}

func (r meteredRows) ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[projections.Entry, error] {
	return counted(&costIn(ctx).rows, r.ViewReader.ScanFrom(ctx, prefix, from))
}

// costsAfter returns the calls, events and rows of each everyday question, on an aged ledger whose service has just started.
func costsAfter(t *testing.T, periods int) map[string][3]int64 {
	t.Helper()
	dir, costs := filepath.Join(t.TempDir(), "aged"), make(map[string][3]int64)
	fillLedger(t, dir, agedPlan{periods: periods, workdays: 2, until: bubbletest.Start})
	bubbletest.Run(t, func(t *testing.T) {
		site := newAgedSite(t, dir)
		views, err := pebbleviews.Open(site.conf.Store.Views, pebbleviews.Options{})
		site.must(err)
		defer views.Close()
		s, err := StartWrapped(t.Context(), Options{Config: site.conf, Log: slog.New(slog.DiscardHandler)},
			func(store eventstore.Store) eventstore.Store { return meteredStore{store} },
			func(name string) projections.ViewStore {
				view, err := views.View(name)
				site.must(err)
				return meteredView{view}
			})
		site.must(err)
		defer sitetest.Stop(t, s)
		<-s.Ready()
		if r, err := audit.Verify(t.Context(), audit.NewStoreReader(s.Store), audit.Options{}); err != nil || !r.Sound {
			t.Fatalf("got %v and %+v, want a sound ledger", err, r)
		}
		for i := range agedInBin {
			spec := sitetest.Destroy105()
			spec.Intent.Target.Guest.VMID = firstCIVMID + i
			_, err := s.Desk.Make(t.Context(), request.Caller{Name: "bob"}, spec)
			site.must(err)
		}
		clocktest.Pass(time.Minute)
		for _, path := range everydayQuestions(12) {
			c, w := new(cost), httptest.NewRecorder()
			r := httptest.NewRequestWithContext(context.WithValue(t.Context(), costKey{}, c), http.MethodGet, s.URL+path, nil)
			r.RemoteAddr = "127.0.0.1:1"
			s.api.Server(nil).Handler.ServeHTTP(w, r)
			var answer struct {
				Incomplete []string `json:"incomplete"`
			}
			isEmpty := strings.Contains(path, "guest=") && !strings.Contains(w.Body.String(), path[strings.LastIndex(path, "=")+1:])
			if err := json.Unmarshal(w.Body.Bytes(), &answer); err != nil || w.Code != http.StatusOK || answer.Incomplete != nil || isEmpty {
				t.Errorf("GET %s: got %d %.500s", path, w.Code, w.Body)
			}
			costs[path] = [3]int64{c.calls.Load(), c.events.Load(), c.rows.Load()}
		}
	})
	return costs
}

// This counts what BenchmarkLargeLedger times.
func TestQuestionsCostNoMoreOnAnOlderLedger(t *testing.T) {
	young, old := costsAfter(t, 10), costsAfter(t, 20)
	for _, path := range everydayQuestions(12) {
		t.Logf("%s: %v, then %v", path, young[path], old[path])
		for i, what := range []string{"calls to the store", "events", "rows"} {
			if before, after := young[path][i], old[path][i]; after > before+before/10+2 {
				t.Errorf("GET %s: the %s grow from %d to %d", path, what, before, after)
			}
		}
	}
	if calls := old["/v1/applied?limit=12"][0]; calls == 0 || calls > 3 {
		t.Errorf("a page of ended orders takes %d calls to the store, want 1 to 3", calls)
	}
}

func TestOldStandingOrdersAreSkippedButStillCountAgainstLongLimits(t *testing.T) {
	t.Parallel()
	const periods, usesEach = 12, 30
	plan, store := agedPlan{periods: periods, workdays: 2, until: bubbletest.Start}, storetest.NewMemory(faultLedger)
	h := newBinSite(t).newAgedHistory(plan)
	h.age(store, plan)
	h.skip(plan.until.Sub(h.Now()))
	h.start(store) // which renews the order once more
	defer h.stop()
	all, _, err := h.standing.List(t.Context())
	h.must(err)
	recent, older, _, err := h.standing.ListRecent(t.Context())
	same := func(a, b standing.Shown) bool {
		return a.Nonce == b.Nonce && a.State == b.State && a.Overruled == b.Overruled && slices.Equal(a.Limits, b.Limits)
	}
	if err != nil || older == 0 || len(recent)+older != periods+1 || !slices.EqualFunc(recent, all[:len(recent)], same) {
		t.Fatalf("got %d recent and %d older orders and %v, want the newest of %d", len(recent), older, err, len(all))
	}
	yearly := all[0].Order
	yearly.Nonce, yearly.Limits = op.NonceOf(newClaim()), []signedop.Limit{{Ops: 1000, Per: "366d"}}
	raw, err := signedop.SealStandingOrder(yearly, faultSigner())
	h.must(err)
	added, err := h.standing.Add(t.Context(), "laptop", "", raw)
	h.must(err)
	if got, want := added.Limits[0].Left, 1000-periods*usesEach; got != want {
		t.Errorf("%d ops are left, want %d", got, want)
	}
}
