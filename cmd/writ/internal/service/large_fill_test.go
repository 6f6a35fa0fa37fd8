//go:build slow || long

package service

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
)

// An aged ledger is the ledger of a site that removes 25 guests a day through the recycle bin. That makes about 50 ops.
//
//   - A CI system removes 15 under a standing order. It uses the same VMIDs each day. Ten of its guests are always called
//     ci-runner, and the others build-0, build-1 and so on.
//   - People request and approve the removal of ten more: web-0, web-1 and so on, on up to 1,000 VMIDs in turn.
//   - On every other day, they keep a guest, and remove it again the day after.
//   - On every fifth day, they decline one request, and approve a destroy without the recycle bin.
//   - The ledger is sealed twice a day, and the standing order is renewed every 20 days.
//
// The service's own desks and engine write the first 20 days, and an agedCopier repeats them. Guests wait for ten minutes, so
// their streams lack the daily checks of a longer wait.
const (
	agedOpsPerDay = 50
	agedPeriod    = 20 // days
	firstCIVMID   = 9000
	firstWebVMID  = 70_000
	directVMID    = 200_000 // has no recycle bin
	oneDay        = 24 * time.Hour
)

// An agedPlan says how long the site has worked.
type agedPlan struct {
	periods  int
	workdays int // at the end of each period; an even number
	until    time.Time
}

// newAgedHistory writes the site's policy, and returns a history that ends a day before the plan does.
func (s *binSite) newAgedHistory(p agedPlan) *ciHistory {
	s.allow(fmt.Sprintf(`max_standing_lifetime: 90d
    allow:
      - {classes: [guest-destroy, guest-stop], on: {vmids: [100-99999]}, undo: 10m, standing_undo: true}
      - {classes: [guest-destroy], on: {vmids: [%d-%d]}}`, directVMID, directVMID+999))
	return s.historyFrom(time.Since(p.until) + time.Duration((p.periods-1)*agedPeriod+p.workdays)*oneDay)
}

// age writes an aged ledger into an empty store.
func (h *ciHistory) age(store eventstore.Store, p agedPlan) {
	h.start(store)
	sealNow := h.newSealer()
	for day := range p.workdays {
		next := h.Now().Add(oneDay)
		h.waiting = nil
		made := append(h.removeByCI(day), h.removeByPeople(day)...)
		sealNow(true)
		h.skip(time.Minute)
		h.finish(made)
		if day%5 == 0 {
			h.destroyAtOnce(day)
		}
		sealNow(false)
		h.skip(next.Sub(h.Now()))
	}
	h.stop()
	h.repeat(p)
}

// create makes a guest, unless people have kept one under that VMID, and returns the intent to destroy it.
func (h *ciHistory) create(vmid int, name string) op.Intent {
	h.waiting = append(h.waiting, bin.GuestStream(vmid))
	if !h.host.See(vmid).Found {
		h.host.Make(vmid)
		h.host.Change(vmid, func(o *op.Observed) { o.Name = name })
	}
	return op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
}

func (h *ciHistory) removeByCI(day int) (made []request.Request) {
	for i := range 15 {
		name := "ci-runner"
		if i >= 10 {
			name = fmt.Sprint("build-", day*5+i-10)
		}
		_, err := h.orders.Order(h.tb.Context(), ciPerson, h.create(firstCIVMID+i, name))
		h.must(err)
		r := <-h.made
		if r.StandingOrder == "" || r.Wait == nil || r.Wait.State != bin.StateWaiting {
			h.tb.Fatalf("got %+v, want a guest that waits under the standing order", r)
		}
		made = append(made, r)
	}
	return made
}

func (h *ciHistory) request(in op.Intent) request.Request {
	r, err := h.requests.Make(h.tb.Context(), request.Caller{Name: "bob"}, request.Spec{Intent: in, Reason: "retired"})
	h.must(err)
	return r
}

func (h *ciHistory) removeByPeople(day int) (made []request.Request) {
	if day%2 == 1 {
		kept := h.create(firstWebVMID+day*10-10, "")
		made = append(made, sitetest.Sign(h.tb, h.requests, faultSigner(), h.request(kept)))
	}
	for n := day * 10; n < day*10+10; n++ {
		in := h.create(firstWebVMID+n, fmt.Sprint("web-", n))
		r := sitetest.Sign(h.tb, h.requests, faultSigner(), h.request(in))
		if n%20 > 0 {
			made = append(made, r)
			continue
		}
		_, err := h.requests.Keep(h.tb.Context(), request.Caller{Name: "carol", Voids: true}, *in.Target.Guest, "still in use")
		h.must(err)
	}
	return made
}

// destroyAtOnce declines a request for a guest, and approves a second one.
func (h *ciHistory) destroyAtOnce(day int) {
	ctx, in := h.tb.Context(), h.create(directVMID, fmt.Sprint("scratch-", day))
	_, err := h.requests.Withdraw(ctx, request.Caller{Name: "carol", Voids: true}, h.request(in).Nonce, "not yet")
	h.must(err)
	r := sitetest.Sign(h.tb, h.requests, faultSigner(), h.request(in))
	if a := h.engine.Wait(ctx, r.Nonce); a.Outcome != job.Succeeded {
		h.tb.Fatalf("got %v: %s", a.Outcome, a.Detail)
	}
	h.skip(time.Minute)
	h.must(h.requests.Reconcile(ctx))
}

// newSealer returns a function that seals all events so far.
func (h *ciHistory) newSealer() func(daily bool) {
	ctx, state, after := h.tb.Context(), seal.Seal{Ledger: string(h.store.LedgerID())}, eventstore.Cursor{}
	seals := journal.New(h.store, h, journal.Stream[int]{
		Name: seal.Stream, Correlation: h.conf.Agent, Fold: func(int, op.Record) (int, error) { return 0, nil },
	})
	return func(daily bool) {
		for e, err := range h.store.ReadAll(ctx, after, eventstore.Filter{}) {
			h.must(err)
			state.Add(&e)
			after = eventstore.After(e.Position)
		}
		_, err := seals.Update(ctx, func(int) (journal.Event, error) {
			return seal.Sealed{Seal: state, Agent: h.conf.Agent, Instance: h.conf.Instance, At: h.Now(), Daily: daily}, nil
		})
		h.must(err)
	}
}

// fillLedger makes an installation with an aged ledger in a folder, unless an earlier run has.
func fillLedger(tb testing.TB, dir string, plan agedPlan) {
	tb.Helper()
	if _, err := os.Stat(dir); err == nil {
		return
	}
	s, unfinished := &binSite{tb: tb}, dir+".new"
	s.must(os.RemoveAll(unfinished))
	var err error
	s.conf, err = config.Load(sitetest.New(tb, unfinished), []string{"WRIT_INSTANCE=writ-1"})
	s.must(err)
	h := s.newAgedHistory(plan)
	store, err := pebblestore.Open(s.conf.Store.Embedded.Path, pebblestore.Options{FS: unsyncedFS{vfs.Default}, Clock: h.Now})
	s.must(err)
	h.age(store, plan)
	if _, isBenchmark := tb.(*testing.B); isBenchmark {
		settle(tb, s.conf.Store.Embedded.Path)
	}
	last, err := store.Head(tb.Context(), seal.Stream) // each day ends with a seal
	s.must(err)
	mark := leader.Mark{Ledger: store.LedgerID(), Position: last.Position, Event: last.ID, At: last.RecordedAt}
	s.must(highwater.At(s.conf.Store.HighWater).Keep(tb.Context(), mark))
	s.must(store.Close())
	s.must(os.Rename(unfinished, dir))
}

// settle waits until a store that is open has merged what was written: until no
// table came or went in its folder for a while.
func settle(tb testing.TB, dir string) {
	tb.Helper()
	const quiet = 3 * time.Second
	since, was := time.Now(), ""
	for time.Since(since) < quiet {
		tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
		if err != nil {
			tb.Fatal(err)
		}
		if now := strings.Join(tables, " "); now != was {
			since, was = time.Now(), now
		}
		time.Sleep(100 * time.Millisecond)
	}
}
