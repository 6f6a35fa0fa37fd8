//go:build slow || long

package service

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/client/orders/orderstest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/standing"
)

// ciPerson removes the guests of a ciHistory in the host's page. A tool would have to wait an hour before it uses a VMID again.
var ciPerson = orders.Caller{Client: "ci@pve", AuthID: "ci@pve", Page: true}

// A ciHistory writes the past of a CI site: stays in the recycle bin under one standing order. It runs the service's own desks and
// engine, but on the fake host, and by a clock that starts in the past and skips the waits.
type ciHistory struct {
	*binSite
	clock.System

	behind   atomic.Int64
	store    eventstore.Store
	host     *hosttest.Host
	engine   *engine.Engine
	requests *request.Desk
	orders   *orders.Desk
	standing *standing.Desk
	made     chan request.Request
	waiting  []string // the streams of the guests that were removed last
}

func (h *ciHistory) Now() time.Time { return time.Now().UTC().Add(-time.Duration(h.behind.Load())) }

func (h *ciHistory) skip(d time.Duration) {
	h.host.Do(func(host *hosttest.Host) { host.ClockBehind = time.Duration(h.behind.Add(-int64(d))) })
}

// ciRound is the time that one call of stay skips.
const ciRound = ciUndo + time.Minute

// writeHistory lets write add some rounds of stays to the ledger of a site that isn't started yet.
func (s *binSite) writeHistory(rounds int, write func(*ciHistory)) {
	s.tb.Helper()
	store, err := pebblestore.Open(s.conf.Store.Embedded.Path, pebblestore.Options{FS: unsyncedFS{vfs.Default}})
	s.must(err)
	defer func() { s.must(store.Close()) }()
	h := s.newHistory(store, rounds)
	defer h.stop()
	write(h)
}

func (s *binSite) newHistory(store eventstore.Store, rounds int) *ciHistory {
	s.tb.Helper()
	h := s.historyFrom(time.Duration(rounds)*ciRound + time.Hour)
	h.start(store)
	return h
}

// historyFrom returns a history that begins some time ago. Its clock works before it is started.
func (s *binSite) historyFrom(ago time.Duration) *ciHistory {
	h := &ciHistory{binSite: s, host: hosttest.New(), made: make(chan request.Request, 1000)}
	h.host.Detailed, h.host.AllClasses, h.host.Undated = true, true, true
	h.skip(-ago)
	return h
}

func (h *ciHistory) start(store eventstore.Store) {
	s := h.binSite
	s.tb.Helper()
	ctx, log := s.tb.Context(), slog.New(slog.DiscardHandler)
	who := journal.Identity{Site: gate.Site{Agent: s.conf.Agent, Ledger: string(store.LedgerID())}, Instance: s.conf.Instance}
	policies, book := engine.NewPolicyBook(store, who, h), standing.NewBook(store, h)
	file, err := config.ReadPolicy(s.conf.Policy.Path)
	s.must(err)
	_, err = policies.Enforce(ctx, file.Document, file.Source)
	s.must(err)
	h.store = store
	h.engine, err = engine.New(ctx, engine.Config{
		Identity: who, Store: store, Policies: policies, Host: h.host, Executors: h.host.Executors(), Clock: h, Random: newClaim, Log: log,
		RollbackDetection: leader.Detection{HostTime: h.host.Time},
	}, enginetest.NothingToRecover, request.Stored{Ledger: store}, h.host, book)
	s.must(err)
	<-h.engine.Ready()
	service := requesttest.HealthyService{Draw: newClaim}
	clients := client.NewBook(who, store, h, func() uint64 { return h.engine.Leadership().Epoch })
	views := unscannedViews{requesttest.ScannedViews{Ledger: storetest.NewMemory(store.LedgerID()), Clients: clients}, h}
	h.requests = request.NewDesk(who, store, h, policies, h.engine, h.host, views, book, service, request.Options{Bin: true})
	desk := standing.NewDesk(who, store, h, policies, h.engine, h.host, book, service)
	h.standing = desk
	s.allowRemovals(desk, who.Site.Audience(), ciPerson.Client, h.Now())
	h.orders = orders.NewDesk(ctx, clients, store, h, h.engine, ordersHost{Host: h.host},
		reportingDesk{h.requests, h.made}, desk, hostlikeTasks{orderstest.PlainService{Draw: newClaim}}, log, 0)
}

func (h *ciHistory) stop() {
	h.orders.Stop()
	h.must(h.engine.Stop(context.WithoutCancel(h.tb.Context())))
}

// stay makes a guest under each VMID, removes it, and lets the recycle bin destroy it.
func (h *ciHistory) stay(vmids ...int) {
	h.tb.Helper()
	h.finish(h.remove(vmids...))
}

// remove makes a guest under each VMID, and puts it into the recycle bin.
func (h *ciHistory) remove(vmids ...int) (made []request.Request) {
	h.tb.Helper()
	h.waiting = nil
	for _, vmid := range vmids {
		h.waiting = append(h.waiting, bin.GuestStream(vmid))
	}
	for _, vmid := range vmids {
		h.host.Make(vmid)
		in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
		_, err := h.orders.Order(h.tb.Context(), ciPerson, in)
		h.must(err)
	}
	for range vmids {
		r := <-h.made
		if r.StandingOrder == "" || r.Wait == nil || r.Wait.State != bin.StateWaiting {
			h.tb.Fatalf("got %+v, want a guest that waits under the standing order", r)
		}
		made = append(made, r)
	}
	return made
}

// finish lets the day of some requests come.
func (h *ciHistory) finish(made []request.Request) {
	h.tb.Helper()
	ctx := h.tb.Context()
	h.skip(ciUndo + 2*time.Second)
	// A storage destroys one guest at a time, so it takes several passes.
	for passes := 3 * len(made); len(made) > 0; passes-- {
		h.must(h.requests.Reconcile(ctx))
		made = slices.DeleteFunc(made, func(r request.Request) bool {
			a := h.engine.Wait(ctx, r.Nonce)
			if a.Outcome != job.Succeeded && passes == 0 {
				h.tb.Fatalf("%s: got %v: %s", r.Plan.Target, a.Outcome, a.Detail)
			}
			if a.Outcome == job.Succeeded && len(made) > 1 {
				h.must(h.requests.Refresh(ctx, r.Plan.Target.Owner())) // which frees its storage
			}
			return a.Outcome == job.Succeeded
		})
	}
	h.skip(ciRound - ciUndo - 2*time.Second)
	for range 2 { // the guests end, and then their requests
		h.must(h.requests.Reconcile(ctx))
	}
}

// A reportingDesk reports the requests that the gateway makes in the background.
type reportingDesk struct {
	*request.Desk

	made chan<- request.Request
}

func (d reportingDesk) Make(ctx context.Context, by request.Caller, spec request.Spec) (request.Request, error) {
	r, err := d.Desk.Make(ctx, by, spec)
	if err != nil {
		r.Why = err.Error()
	}
	d.made <- r
	return r, err
}

// A countingStore counts the events that are read from streams.
type countingStore struct {
	eventstore.Store

	events atomic.Int64
}

func (s *countingStore) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range s.Store.ReadStream(ctx, stream, from) {
			if s.events.Add(1); !yield(e, err) {
				return
			}
		}
	}
}

// This counts what BenchmarkCILoad/reused-vmid and ended-stays time.
func TestEarlierStaysAddNoReads(t *testing.T) {
	t.Parallel()
	const few, many = 10, 40
	store := &countingStore{Store: storetest.NewMemory(faultLedger)}
	h := newCISite(t, 1).newHistory(store, many+1)
	defer h.stop()
	var reads [many + 1][3]int64
	for stays := range reads {
		store.events.Store(0)
		made := h.remove(reusedVMID)
		reads[stays][0] = store.events.Swap(0)
		if all, _, err := h.requests.ListBin(t.Context(), request.Caller{ReadsAll: true}); err != nil || len(all) != 1 {
			t.Fatalf("got %d guests, %v", len(all), err)
		}
		reads[stays][1] = store.events.Swap(0)
		h.finish(made)
		reads[stays][2] = store.events.Swap(0)
	}
	// The engine's own checks run in real time, and add reads to any stay that is slow. So this takes the least of several.
	least := func(stays, step int) int64 {
		return slices.MinFunc(reads[stays-few+1:stays+1], func(a, b [3]int64) int { return cmp.Compare(a[step], b[step]) })[step]
	}
	for i, what := range []string{"a removal", "the list", "the destroy"} {
		if before, after := least(few, i), least(many, i); after > before+(many-few)/2 {
			t.Errorf("%s reads %d events after %d stays, and %d after %d", what, after, many, before, few)
		}
	}
}

// unscannedViews only list the guests that a history has just removed. They scan an empty ledger, because the real one is too long.
type unscannedViews struct {
	requesttest.ScannedViews

	history *ciHistory
}

func (v unscannedViews) Guests(context.Context) ([]string, error) {
	return slices.Clone(v.history.waiting), nil
}

// hostlikeTasks names tasks as the gateway does.
type hostlikeTasks struct{ orderstest.PlainService }

func (hostlikeTasks) UPID(by orders.Caller, in op.Intent, at time.Time, unique [8]byte) string {
	return gateway.TaskOf(by, in, at, unique)
}

// An ordersHost adds what removals don't need to the fake host.
type ordersHost struct {
	*hosttest.Host
	orderstest.NoHostCalls
}

func (ordersHost) MayReuseVMID(context.Context, int) (bool, error) { return true, nil }

func (ordersHost) TaskLog(context.Context, string) ([]string, error) {
	return nil, errors.ErrUnsupported
}

// An unsyncedFS doesn't wait for the disk when it writes a ledger's log.
type unsyncedFS struct{ vfs.FS }

func (fs unsyncedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	return unsyncedFile{f}, err
}

func (fs unsyncedFS) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(old, name, category)
	return unsyncedFile{f}, err
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) SyncData() error { return nil }
