package orders_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/client/orders/orderstest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	enginehost "github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/viewtest"
)

const ledgerID = "3f9c2ab41d6e4a70"

// A world is a ledger, a host with one guest, and people who are asked.
type world struct {
	orderstest.NoHostCalls

	t      *testing.T
	memory *storetest.Memory // the store without its faults
	store  *storetest.Faulty
	book   *client.Book
	desk   *orders.Desk
	drawn  byte

	guestReads atomic.Int32

	mu       sync.Mutex
	guest    op.Observed
	follows  bool // another instance leads
	away     int  // so many times people can't be asked
	protects string
	takes    time.Duration // a look at the target
	forbids  string
	asked    map[op.Nonce]request.Spec
	covers   error // nil: a standing order covers it
	ordered  []standing.ClientOp
	applied  map[op.Nonce]bool

	lead       *engine.LeadershipStatus // overrules follows
	unreadable error                    // why the guest can't be read
	hangs      bool                     // no op ends
	looks      []*enginehost.Look       // that were handed to the desk for requests

	withdrawn []op.Nonce
	saidNo    bool // a withdrawal was its caller's own decision
}

func newWorld(t *testing.T) *world {
	t.Helper()
	memory := storetest.NewMemory(ledgerID)
	w := &world{
		t: t, memory: memory, store: storetest.NewFaulty(memory),
		asked: make(map[op.Nonce]request.Spec), applied: make(map[op.Nonce]bool),
		covers: fmt.Errorf("%w: there is none", standing.ErrNotCovered),
		guest: op.Observed{
			Found: true, Node: "pve1", Type: op.QEMU, VMID: 911, Name: "web",
			SMBIOSUUID: "aaaa", Status: "stopped", NodeOnline: true, Quorate: true,
		},
	}
	w.starts()
	return w
}

// starts begins a new process over the same ledger.
func (w *world) starts() {
	w.book = client.NewBook(journal.Identity{Site: gate.Site{Agent: "lab", Ledger: ledgerID}, Instance: "i"},
		w.store, clocktest.Clock{}, func() uint64 {
			return 1
		})
	service := orderstest.PlainService{Draw: func() op.Claim { w.drawn++; return op.Claim{w.drawn} }}
	w.desk = orders.NewDesk(w.t.Context(), w.book, w.store, clocktest.Clock{}, w, w, w, w, service, slog.New(slog.DiscardHandler), 0)
	w.t.Cleanup(w.desk.Stop)
}

func (w *world) FindGuest(context.Context, int) (op.Target, bool, error) {
	return op.Target{Node: "pve1", Guest: &op.Guest{Type: w.guest.Type, VMID: w.guest.VMID}}, w.guest.Found, nil
}

func (w *world) ReadGuest(context.Context, op.Target) (op.Observed, error) {
	w.guestReads.Add(1)
	return w.guest, w.unreadable
}

func (w *world) Leadership() engine.LeadershipStatus {
	if w.lead != nil {
		return *w.lead
	}
	return engine.LeadershipStatus{Leads: !w.follows, Epoch: 1}
}

func (*world) MayReuseVMID(context.Context, int) (bool, error) { return true, nil }

func (*world) TaskLog(context.Context, string) ([]string, error) { return nil, nil }

func (w *world) Protects(op.Target) string { return w.protects }

func (w *world) Wait(ctx context.Context, n op.Nonce) job.Answer {
	if w.hangs {
		<-ctx.Done()
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.applied[n] {
		return job.Answer{Outcome: job.Succeeded, Nonce: n, Since: time.Now()}
	}
	return job.Answer{Outcome: job.Unknown, Nonce: n}
}

func (w *world) Order(_ context.Context, a standing.ClientOp) (job.Answer, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ordered = append(w.ordered, a)
	if w.covers != nil {
		return job.Answer{}, w.covers
	}
	w.apply(a.Nonce)
	return job.Answer{Outcome: job.InFlight, Nonce: a.Nonce}, nil
}

// apply records that an op has succeeded.
func (w *world) apply(n op.Nonce) {
	if w.applied[n] {
		return
	}
	w.applied[n] = true
	s, now := viewtest.NewStory(w.t, w.memory, n), time.Now().UTC()
	s.At(now).Started()
	s.At(now).Launching()
	s.At(now).Running("UPID:1")
	s.At(now).Succeeded()
}

// OrderToRenew knows no order, because none has undo.
func (*world) OrderToRenew(context.Context, standing.ClientOp) op.Nonce { return "" }

// WouldRecycle says no, because this world has no recycle bin.
func (*world) WouldRecycle(context.Context, request.Caller, request.Spec) (bool, error) {
	return false, nil
}

func (w *world) Make(ctx context.Context, by request.Caller, a request.Spec) (request.Request, error) {
	time.Sleep(w.takes)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.looks = append(w.looks, enginehost.HandedOn(ctx))
	if w.away > 0 {
		w.away--
		return request.Request{}, &request.UnavailableError{Why: "the host can't be asked"}
	}
	if w.forbids != "" {
		return request.Request{}, &request.RefusedError{Why: w.forbids}
	}
	seen := w.guest
	if volume := a.Intent.Target.Volume; volume != "" {
		seen = op.Observed{
			Found: true, Node: "pve1", Volume: &op.VolumeSeen{ID: volume, Content: "images"}, NodeOnline: true, Quorate: true,
		}
		if strings.Contains(volume, ":backup/") {
			seen.Volume.Content = "backup"
		}
	}
	if why := a.Means(seen); why != "" {
		return request.Request{}, &request.RefusedError{Why: why}
	}
	if _, made := w.asked[a.Nonce]; !made {
		requesttest.NewStory(w.t, w.memory, a.Nonce).At(time.Now().UTC()).Made(by.Name, by.Name)
	}
	w.asked[a.Nonce] = a
	return request.Request{}, nil
}

func (w *world) Get(_ context.Context, _ request.Caller, n op.Nonce) (request.Request, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, ok := w.asked[n]; !ok {
		return request.Request{}, request.ErrNotFound
	}
	return request.Request{Nonce: n, State: request.StateOpen}, nil
}

func (w *world) Withdraw(_ context.Context, by request.Caller, n op.Nonce, _ string) (request.Request, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.follows {
		return request.Request{}, &request.UnavailableError{Why: "this instance is not the leader"}
	}
	if _, ok := w.asked[n]; !ok {
		return request.Request{}, request.ErrNotFound
	}
	w.withdrawn = append(w.withdrawn, n)
	w.saidNo = w.saidNo || engine.IsCallersNo(op.No{By: by.Name, Own: by.InNameOnly})
	return request.Request{}, nil
}

// Status finds nothing that holds an order up.
func (*world) Status(context.Context, request.Caller, op.Nonce) (request.Status, error) {
	return request.Status{}, nil
}

// Nonces lists no requests of other callers.
func (*world) Nonces(context.Context, request.Query) ([]op.Nonce, string, error) { return nil, "", nil }

// EndIfOutdated finds every request up to date.
func (*world) EndIfOutdated(context.Context, op.Nonce) error { return nil }

// EndIfForOtherRole finds that every request has the right role.
func (*world) EndIfForOtherRole(context.Context, op.Nonce) error { return nil }

// RotationsOf finds no standing order for snapshots.
func (*world) RotationsOf(context.Context, string) ([]signedop.StandingOrder, error) { return nil, nil }

// TermsNaming finds no terms.
func (*world) TermsNaming(context.Context, string, op.Intent, op.Observed) ([]signedop.StandingOrder, error) {
	return nil, nil
}

// LiftsKeeps finds no renewal.
func (*world) LiftsKeeps(context.Context, string, []standing.Kept) (bool, error) { return false, nil }

func (*world) OrdersToRenew(context.Context, string, int) []op.Nonce { return nil }

func (*world) KeepWarning(context.Context, int) string { return "" }

func (*world) ReadOnce(ctx context.Context) context.Context { return ctx }

func (*world) Refresh(context.Context, int) error { return nil }

func (w *world) Again(context.Context, request.Caller, op.Nonce) error { return nil }

func (*world) RunCall(context.Context, op.Nonce, op.Intent, enginehost.Caller) error { return nil }

func (w *world) destroy() (orders.Task, error) {
	return w.order(op.GuestDestroy, op.Target{Node: "pve1", Guest: &op.Guest{Type: w.guest.Type, VMID: 911}})
}

// order is what a client asks for. It returns once the order is prepared.
func (w *world) order(c op.Class, at op.Target) (orders.Task, error) {
	return prepared(w.t, w.desk, orders.Caller{Client: "terraform", AuthID: "terraform@pve!tf"}, op.Intent{Class: c, Target: at})
}

// prepared has a client order something, and follows its task until people are asked or the task has ended. A task
// that ended without either is an error.
func prepared(t *testing.T, d *orders.Desk, by orders.Caller, in op.Intent) (orders.Task, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // then it hangs up
	defer cancel()
	task, err := d.Order(ctx, by, in)
	if err != nil {
		return task, err
	}
	synctest.Wait()
	task, err = d.Task(t.Context(), by.Client, task.Order.UPID)
	switch {
	case err != nil:
	case task.Phase == orders.Preparing:
		err = &orders.UnavailableError{Why: "it isn't prepared yet"}
	case task.Order.Refused != nil && task.Phase == orders.Ended && task.Exit == task.Order.Refused.Why:
		err = &orders.RefusedError{Why: task.Exit}
	}
	return task, err
}

func (w *world) record(e client.Event) {
	w.t.Helper()
	if err := w.book.Record(w.t.Context(), "terraform", func(*client.History) (client.Event, error) { return e, nil }); err != nil {
		w.t.Fatal(err)
	}
}

// After a crash between recording an intention and requesting approval, a retry continues the same
// op.
func TestACrashBetweenOrderAndRequestLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.away = 1
		var passes *orders.UnavailableError
		if _, err := w.destroy(); !errors.As(err, &passes) {
			t.Fatalf("got %v", err)
		}
		w.starts()
		first, err := w.destroy()
		if err != nil || first.Phase != orders.Waiting {
			t.Fatalf("asked again: got %+v, %v", first, err)
		}
		again, err := w.destroy()
		if err != nil || again.Order.UPID != first.Order.UPID || len(w.asked) != 1 || w.drawn != 1 {
			t.Errorf("got %+v, %v; %d requests, %d nonces", again, err, len(w.asked), w.drawn)
		}
	})
}

func TestManyAtOnceAreOneOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.record(&client.SawGuests{Guests: []client.Guest{client.GuestOf(w.guest)}})
		var all sync.WaitGroup
		upids := make([]string, 50)
		for i := range upids {
			all.Go(func() {
				got, err := w.desk.Order(t.Context(), orders.Caller{Client: "terraform", AuthID: "terraform@pve!tf"}, op.Intent{
					Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}},
				})
				if err == nil {
					upids[i] = got.Order.UPID
				}
			})
		}
		all.Wait()
		synctest.Wait()
		for _, upid := range upids {
			if upid == "" || upid != upids[0] {
				t.Fatalf("got %v", upids)
			}
		}
		if len(w.asked) != 1 || w.drawn != 1 {
			t.Errorf("people are asked %d times, for %d ops", len(w.asked), w.drawn)
		}
	})
}

// What a standing order is asked says who has made the guest, and whether its client has destroyed
// another one there.
func TestStandingOrdersLearnWhoseGuestItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.covers = nil
		w.record(&client.MadeGuest{Guest: client.GuestOf(w.guest), Node: "pve1", UPID: "UPID:a"})
		got, err := w.destroy()
		if err != nil || got.Exit != orders.OK || len(w.asked) != 0 {
			t.Fatalf("got %+v, %v; %d requests", got, err, len(w.asked))
		}
		a := w.ordered[0]
		if a.Own == nil || a.Own.Stream != "client-terraform" || a.Own.Revision != 0 || a.DestroyedHere != nil ||
			a.Nonce != got.Order.Nonce {
			t.Errorf("the standing order was asked %+v", a)
		}
		w.guest.SMBIOSUUID = "bbbb"
		var no *orders.RefusedError
		if _, err := w.destroy(); !errors.As(err, &no) || len(w.ordered) != 1 {
			t.Errorf("another guest under the number: got %v, and %d questions for a standing order", err, len(w.ordered))
		}
	})
}

// A restore over a guest takes that one away, too: a late destroy may mean it.
func TestALateDestroyMeetsNoRestoredGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.covers = nil
		before := client.GuestOf(w.guest)
		w.record(&client.Ordered{
			Nonce: "000000000000000000000000000000ff", UPID: "UPID:restore", Guest: &before,
			Intent: op.Intent{Class: op.RestoreOverwrite, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}}},
		})
		w.guest.SMBIOSUUID = "bbbb"
		w.record(&client.MadeGuest{Guest: client.GuestOf(w.guest), Node: "pve1", UPID: "UPID:a"})
		if got, err := w.destroy(); err != nil || got.Phase != orders.Waiting {
			t.Errorf("got %+v, %v, want that people are asked", got, err)
		}
	})
}

// Standing orders don't cover guests that the client has never seen, or only found when it wanted
// their number.
func TestUnfamiliarGuestNeedsApproval(t *testing.T) {
	for name, before := range map[string]client.Event{"never shown": nil, "taken": &client.FoundTaken{VMID: 911}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.covers = nil
			if before != nil {
				w.record(before)
			}
			if got, err := w.destroy(); err != nil || got.Phase != orders.Waiting || len(w.ordered) != 0 || len(w.asked) != 1 {
				t.Errorf("%s: got %+v, %v; %d requests, %d questions for a standing order", name, got, err, len(w.asked), len(w.ordered))
			}
		})
	}
}

func TestOnlyTheLeaderTakesOrders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		first, err := w.destroy()
		if err != nil {
			t.Fatal(err)
		}
		w.follows = true
		var passes *orders.UnavailableError
		if _, err := w.destroy(); !errors.As(err, &passes) || !strings.Contains(err.Error(), "is not the leader") {
			t.Errorf("got %v", err)
		}
		if got, err := w.desk.Task(t.Context(), "terraform", first.Order.UPID); err != nil || got.Phase != orders.Waiting {
			t.Errorf("its task: got %+v, %v", got, err)
		}
	})
}

// A client that polls is never told that its task has ended because the ledger is away.
func TestATaskRunsWhileTheLedgerIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		first, err := w.destroy()
		if err != nil {
			t.Fatal(err)
		}
		w.store.Cut()
		var passes *orders.UnavailableError
		if got, err := w.desk.Task(t.Context(), "terraform", first.Order.UPID); !errors.As(err, &passes) {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

// A controller retries a forbidden order every ten seconds. That records only a few events, and
// works as soon as the policy allows the order.
func TestForbiddenOrderRecordsFewEvents(t *testing.T) {
	slowtest.OnlyInCI(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.forbids = "no role allows it"
		for range 24 * 360 {
			var no *orders.RefusedError
			if _, err := w.destroy(); !errors.As(err, &no) || !strings.Contains(no.Why, w.forbids) {
				t.Fatalf("got %v", err)
			}
			clocktest.Pass(10 * time.Second)
		}
		head, err := w.store.Head(t.Context(), "client-terraform")
		if err != nil || head.Revision > 160 || w.drawn != 1 {
			t.Errorf("after a day: %d events, %d nonces, %v", head.Revision, w.drawn, err)
		}
		w.forbids = "another reason"
		if _, err := w.destroy(); err == nil || !strings.Contains(err.Error(), w.forbids) {
			t.Errorf("got %v, want the present reason", err)
		}
		w.forbids = ""
		if got, err := w.destroy(); err != nil || got.Phase != orders.Waiting {
			t.Errorf("allowed: got %+v, %v", got, err)
		}
	})
}

// Before a client makes a guest, people must not be left with a question about the one before it. Where
// that can't be seen to, no guest is made; one that is there keeps its orders.
func TestNoOrderOutlivesItsGuest(t *testing.T) {
	for name, c := range map[string]struct {
		there, follows, away bool
		refused              bool
		withdrawn            int
	}{
		"gone":                        {withdrawn: 1},
		"there":                       {there: true},
		"another instance leads":      {follows: true, refused: true},
		"the ledger can't be reached": {away: true, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				if _, err := w.destroy(); err != nil {
					t.Fatal(err)
				}
				w.guest.Found, w.follows = c.there, c.follows
				if c.away {
					w.store.Cut()
				}
				err := w.desk.BeforeMaking(t.Context(), "terraform", op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}})
				if (err != nil) != c.refused || len(w.withdrawn) != c.withdrawn {
					t.Errorf("got %v, and %d requests withdrawn", err, len(w.withdrawn))
				}
				if w.saidNo {
					t.Error("the withdrawal counts as the client's no")
				}
			})
		})
	}
}

// A late destroy that was meant for the first container needs approval, even if the new one looks
// the same.
func TestRecreatedContainerIsAnotherGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.guest = op.Observed{
			Found: true, Node: "pve1", Type: op.LXC, VMID: 911, Name: "ci",
			MACs: []string{"BC:24:11:00:00:01"}, Status: "stopped", NodeOnline: true, Quorate: true,
		}
		w.record(&client.MadeGuest{Guest: client.GuestOf(w.guest), Node: "pve1", UPID: "UPID:a"})
		guest := client.GuestOf(w.guest)
		clocktest.Pass(time.Minute)
		w.record(&client.Ordered{
			Nonce: "000000000000000000000000000000ff", UPID: "UPID:first", Guest: &guest,
			Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 911}}},
		})
		w.record(&client.Refused{
			Nonce: "000000000000000000000000000000ff", Intent: op.Intent{
				Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 911}},
			}, Why: "no", Until: time.Now().Add(time.Hour).UTC(),
		})
		clocktest.Pass(time.Minute)
		w.record(&client.MadeGuest{Guest: guest, Node: "pve1", UPID: "UPID:b"})
		w.covers = nil
		if got, err := w.destroy(); err != nil || got.Phase != orders.Waiting {
			t.Errorf("got %+v, %v, want that people are asked", got, err)
		}
	})
}

// What is ordered of a guest's run is not what people were asked about the run before.
func TestAnOrderToStopAGuestEndsWithItsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		stop := func() string {
			t.Helper()
			task, err := w.order(op.GuestStop, op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}})
			if err != nil {
				t.Fatal(err)
			}
			return task.Order.UPID
		}
		w.guest.Status, w.guest.Uptime = "running", 3600
		first := stop()
		clocktest.Pass(time.Minute)
		w.guest.Uptime += 60
		if again := stop(); again != first {
			t.Errorf("asked again: got task %s, want %s", again, first)
		}
		w.guest.Uptime = 5
		restarted := stop()
		if restarted == first {
			t.Error("after a restart: got the task of the run before")
		}
		if again := stop(); again != restarted {
			t.Errorf("asked again after a restart: got task %s, want %s", again, restarted)
		}
	})
}

func TestWarningAfterAFailedCreationClaimsNoEarlierGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, web := newWorld(t), op.Guest{Type: op.QEMU, VMID: 911}
		for range 2 { // the first creation fails
			if err := w.book.Begins(t.Context(), "terraform", web); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.book.Record(t.Context(), "terraform", func(*client.History) (client.Event, error) {
			return &client.MadeGuest{Guest: client.GuestOf(w.guest), Node: "pve1", UPID: "UPID:second"}, nil
		}); err != nil {
			t.Fatal(err)
		}
		task, err := w.order(op.GuestDestroy, op.Target{Node: "pve1", Guest: &web})
		if err != nil {
			t.Fatal(err)
		}
		if got := w.asked[task.Order.Nonce].Reason; !strings.Contains(got, "used or tried the number") || strings.Contains(got, "earlier guest") {
			t.Errorf("approvers read %q", got)
		}
	})
}

// Volumes are named after their guests, so a late call finds the next guest's under the same name.
func TestALateVolumeDeleteWaitsForPeople(t *testing.T) {
	web := &op.Guest{Type: op.QEMU, VMID: 911}
	begins := func(w *world) {
		if err := w.book.Begins(w.t.Context(), "terraform", *web); err != nil {
			w.t.Fatal(err)
		}
	}
	makes := func(w *world) {
		begins(w)
		w.guest.SMBIOSUUID += "a"
		if err := w.book.Record(w.t.Context(), "terraform", func(*client.History) (client.Event, error) {
			return &client.MadeGuest{Guest: client.GuestOf(w.guest), Node: "pve1", UPID: "UPID:" + w.guest.SMBIOSUUID}, nil
		}); err != nil {
			w.t.Fatal(err)
		}
	}
	call := func(w *world, c op.Class, at op.Target) error {
		_, err := w.order(c, at)
		return err
	}
	for name, c := range map[string]struct {
		before func(*world)
		runs   bool
	}{
		"the first guest":             {before: makes, runs: true},
		"the next guest":              {before: func(w *world) { makes(w); makes(w) }},
		"after a failed creation":     {before: func(w *world) { begins(w); makes(w) }},
		"an hour later":               {before: func(w *world) { makes(w); makes(w); clocktest.Pass(time.Hour) }, runs: true},
		"another client's next guest": {before: func(w *world) { makes(w); w.guest.SMBIOSUUID = "cccc" }},
		"another client's guest that already had the number": {before: func(w *world) {
			begins(w)
			if err := w.book.FoundTaken(w.t.Context(), "terraform", 911); err != nil {
				w.t.Fatal(err)
			}
		}},
		"a guest that its creation may not have made": {before: begins},
		"a guest that it never had to do with":        {before: func(*world) {}, runs: true},
		"no next guest":                               {before: func(w *world) { makes(w); makes(w); w.guest.Found = false }, runs: true},
		"the next guest, which people let it stop": {before: func(w *world) {
			makes(w)
			makes(w)
			clocktest.Pass(time.Minute)
			w.guest.Status = "running"
			if err := call(w, op.GuestStop, op.Target{Node: "pve1", Guest: web}); err != nil {
				w.t.Fatal(err)
			}
			for n := range w.asked {
				w.apply(n)
			}
		}, runs: true},
	} {
		for _, volume := range []string{"local-lvm:vm-911-disk-0", "local:iso/user-data-911.iso"} {
			t.Run(name+", "+volume, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					c.before(w)
					w.covers, w.ordered = nil, nil
					for range 2 { // repeated for hours, it is as late
						if err := call(w, op.VolumeDelete, op.Target{Node: "pve1", Volume: volume}); err != nil {
							t.Fatal(err)
						}
						if ran := len(w.ordered) > 0; ran != c.runs {
							t.Fatalf("a standing order was asked for: %t", ran)
						}
						clocktest.Pass(2 * time.Hour)
					}
				})
			})
		}
	}
}

// People aren't asked to destroy a guest that writ itself protects for now.
func TestOrderWaitsUntilWritsProtectionIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.guest.Protection, w.protects = true, "writ protects the guest until noon: try again after that"
		var later *orders.UnavailableError
		if _, err := w.destroy(); !errors.As(err, &later) || later.Why != w.protects || len(w.asked) != 0 {
			t.Errorf("got %v, and %d requests", err, len(w.asked))
		}
	})
}

// The host answers at once, so the client needn't wait until the target was looked at.
func TestClientGetsItsTaskAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.takes = 10 * time.Second
		by, began := orders.Caller{Client: "alice@pve", AuthID: "alice@pve", Page: true}, time.Now()
		task, err := w.desk.Order(t.Context(), by,
			op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}}})
		if err != nil || time.Since(began) != 0 {
			t.Fatalf("got %+v, %v after %s", task, err, time.Since(began))
		}
		clocktest.Pass(time.Minute)
		if task, err = w.desk.Task(t.Context(), by.Client, task.Order.UPID); err != nil || task.Phase != orders.Waiting {
			t.Errorf("a minute later: got %+v, %v", task, err)
		}
	})
}

// A client that got its task asks how it stands, and not for the same once more.
func TestTaskContinuesAfterARestart(t *testing.T) {
	for name, c := range map[string]struct {
		then func(w *world)
		want orders.Phase
	}{
		"the guest is there": {then: func(*world) {}, want: orders.Waiting},
		"it is another one":  {then: func(w *world) { w.guest.SMBIOSUUID = "bbbb" }, want: orders.Ended},
		"it is the client's next one, which looks the same": {then: func(w *world) {
			if err := w.book.Begins(w.t.Context(), "terraform", op.Guest{Type: op.QEMU, VMID: 911}); err != nil {
				w.t.Fatal(err)
			}
		}, want: orders.Ended},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.record(&client.SawGuests{Guests: []client.Guest{client.GuestOf(w.guest)}})
				w.away = 1
				by := orders.Caller{Client: "terraform", AuthID: "terraform@pve!tf"}
				task, err := w.desk.Order(t.Context(), by,
					op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}}})
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				w.starts()
				clocktest.Pass(time.Minute)
				c.then(w)
				if _, err := w.desk.Follow(t.Context(), by, task.Order.UPID); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				if task, err = w.desk.Follow(t.Context(), by, task.Order.UPID); err != nil || task.Phase != c.want {
					t.Errorf("got %+v, %v", task, err)
				}
			})
		})
	}
}

// An operation that can't run is rejected with the reason, without a request for approval.
func TestPrepareRejectsWhatCantRun(t *testing.T) {
	for name, c := range map[string]struct {
		class  op.Class
		change func(*op.Observed)
		want   string
	}{
		"a shutdown of a locked guest": {
			class: op.GuestShutdown, change: func(g *op.Observed) { g.Status, g.Lock = "running", "backup" },
			want: "the guest is locked (backup)",
		},
		"a destroy of a running guest": {
			class: op.GuestDestroy, change: func(g *op.Observed) { g.Status = "running" }, want: "the guest is running; stop it first",
		},
		"of one that people have protected": {
			class: op.GuestDestroy, change: func(g *op.Observed) { g.Protection = true }, want: "the guest is protected",
		},
		"a reboot of a stopped guest": {
			class: op.GuestReboot, change: func(*op.Observed) {}, want: "the guest is stopped, there is nothing to do",
		},
		"the removal of an incomplete snapshot": {class: op.SnapshotDelete, change: func(g *op.Observed) {
			g.Snapshot = &op.SnapshotSeen{Name: "before", State: "prepare"}
		}, want: "before is incomplete (prepare)"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				c.change(&w.guest)
				in := op.Intent{Class: c.class, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}}}
				if c.class == op.SnapshotDelete {
					in.Params.Snapshot = "before"
				}
				var no *orders.RefusedError
				_, err := prepared(t, w.desk, orders.Caller{Client: "ui-alice@pve", AuthID: "ui-alice@pve"}, in)
				if !errors.As(err, &no) || !strings.HasPrefix(no.Why, c.want) || len(w.asked) != 0 {
					t.Errorf("got %v, and %d requests, want %q", err, len(w.asked), c.want)
				}
			})
		})
	}
}

// A program that names the number of another guest is wrong. A person who clicks on that guest isn't: colleagues read
// what is unusual about it.
func TestPeopleMeanTheGuestTheyClickOn(t *testing.T) {
	for _, page := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.record(&client.SawGuests{Guests: []client.Guest{client.GuestOf(w.guest)}})
			w.guest.SMBIOSUUID = "bbbb"
			_, err := prepared(t, w.desk, orders.Caller{Client: "terraform", AuthID: "alice@pve", Page: page}, op.Intent{
				Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}},
			})
			if asked := len(w.asked) == 1; asked != page || asked != (err == nil) {
				t.Errorf("clicked %t: got %v, and %d requests", page, err, len(w.asked))
			}
			for _, a := range w.asked {
				if !strings.Contains(a.Reason, "knows this number as web (UUID aaaa), but it now belongs to web (UUID bbbb)") {
					t.Errorf("approvers read %q", a.Reason)
				}
			}
		})
	}
}

func (*world) Keep(context.Context, request.Caller, op.Guest, string) (request.Request, error) {
	return request.Request{}, request.ErrNotFound
}
