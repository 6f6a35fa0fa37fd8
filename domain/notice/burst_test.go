package notice_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A night is a recycle bin that a tool fills under a standing order, and a sender that watches it.
type night struct {
	*world

	person, program *phone
	mu              sync.Mutex
	bin             []request.Recycled
	stop            func()
}

func newNight(t *testing.T) *night {
	n := &night{world: newWorld(t), person: new(phone), program: new(phone)}
	n.start()
	t.Cleanup(func() { n.stop() })
	return n
}

func (n *night) start() {
	s := notice.NewSender(notice.Config{
		Store: n.store, Streams: eventstore.Filter{StreamPrefixes: []string{"op-"}},
		Recipients: []notice.Recipient{{Name: "bob", Target: n.person}, {Name: "hook", Target: n.program, Program: true}},
		End:        n.end, Bin: n.list, Clock: clocktest.Clock{}, Observer: n.figures, Log: slog.New(slog.DiscardHandler),
		Now:  func(context.Context) []notice.Notice { return nil },
		Make: func(context.Context, eventstore.Recorded) (_ *notice.Notice, _ error) { return },
	})
	ctx, cancel := context.WithCancel(n.t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	synctest.Wait()
	n.stop = func() { cancel(); running.Wait() }
}

// skip lets time pass while no sender runs, which is much quicker.
func (n *night) skip(d time.Duration) {
	n.stop()
	clocktest.Pass(d)
	n.start()
}

func (n *night) list(context.Context, request.Caller) (all []request.Recycled, _ int, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range n.bin {
		if time.Now().Before(r.Wait.Day) {
			all = append(all, r)
		}
	}
	return all, 0, nil
}

func (n *night) remove(client string, undo time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	i, now := len(n.bin), time.Now()
	n.bin = append(n.bin, request.Recycled{
		Guest: op.Guest{Type: op.QEMU, VMID: 100 + i}, Name: fmt.Sprint("web-", i),
		Request: request.Request{
			Nonce: op.Nonce(fmt.Sprintf("%08d%024d", i, 0)), SetAside: "1f2e", State: request.StateOpen, Since: now, AskedBy: client,
			StandingOrder: "a6beea26", StandingSigners: []string{"alice"},
			Wait:   &request.Wait{State: bin.StateWaiting, Day: now.Add(undo)},
			Status: &request.Status{Phase: request.PhaseWaiting, Guest: bin.StateWaiting, RunsAt: now.Add(undo)},
		},
	})
}

func titles(all []notice.Notice) (titles []string) {
	for _, n := range all {
		titles = append(titles, n.Title)
	}
	return titles
}

func TestBurstGetsOneNoticeAndOneReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNight(t)
		for i := range 11 {
			n.remove("terraform@pve!ci", 14*24*time.Hour)
			if clocktest.Pass(3 * time.Minute); i == 5 {
				n.skip(0) // another leader goes on with the burst
			}
		}
		got := n.person.take(10 * time.Minute)
		if len(got) != 1 || got[0].Title != "terraform@pve!ci removed 11 guests. The first is destroyed at 15 January 00:00 UTC" {
			t.Fatalf("got %q", titles(got))
		}
		for _, want := range []string{
			"under alice's standing order", "web-0 (100)", "web-10 (110)", "writ keep --removed-by 'terraform@pve!ci' --since 2000-01-01T00:00Z",
		} {
			if !strings.Contains(got[0].Text, want) || strings.Contains(got[0].Text, "approv") {
				t.Errorf("got %q, want %q, and nothing about approvals", got[0].Text, want)
			}
		}
		if got := n.program.take(0); len(got) != 11 {
			t.Errorf("a program got %q, want each guest", titles(got))
		}

		n.skip(time.Until(n.bin[0].Wait.Day) - 24*time.Hour - time.Minute)
		if early := slices.Concat(n.person.take(50*time.Second), n.program.take(0)); len(early) > 0 {
			t.Errorf("more than a day before: got %q", titles(early))
		}
		got = n.person.take(40 * time.Minute)
		if len(got) != 1 || got[0].Title != "11 guests that terraform@pve!ci removed are destroyed from 15 January 00:00 UTC on" {
			t.Errorf("a day before: got %q", titles(got))
		}
		if got := n.program.take(0); len(got) != 11 {
			t.Errorf("a program got %q, want each reminder", titles(got))
		}
	})
}

func TestSteadyRemovalsAreAnnouncedWhilePeopleCanKeepThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNight(t)
		var got []string
		for range 16 { // which ends just after half of the first guest's hour
			n.remove("ci", time.Hour)
			got = append(got, titles(n.person.take(2*time.Minute))...)
		}
		slices.Sort(got)
		want := []string{
			"8 guests that ci removed are destroyed from 1 January 01:00 UTC on",
			"ci removed 8 guests. The first is destroyed at 1 January 01:00 UTC",
			"ci removed 8 guests. The first is destroyed at 1 January 01:16 UTC",
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
	})
}

func TestWaitOfLessThanAMinuteGetsItsNoticeAndReminder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNight(t)
		n.person.take(time.Second)
		n.remove("ci", 40*time.Second)
		data, _ := op.Marshal(bin.Began{Header: bin.Header{At: time.Now()}, Day: time.Now().Add(40 * time.Second)})
		began := eventstore.Proposed{ID: eventstore.EventID{1}, Type: bin.TypeBegan, Data: data}
		if _, err := n.store.Append(t.Context(), "op-1", eventstore.NoStream(), began); err != nil {
			t.Fatal(err)
		}
		if got := titles(n.person.take(30 * time.Second)); len(got) != 2 {
			t.Errorf("got %q", got)
		}
	})
}

func TestEachClientHasItsOwnBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNight(t)
		for _, client := range []string{"ci", "packer", "ci"} {
			n.remove(client, 48*time.Hour)
		}
		want := []string{
			"ci removed 2 guests. The first is destroyed at 3 January 00:00 UTC", "web-1 is in the recycle bin until 3 January 00:00 UTC",
		}
		if got := titles(n.person.take(6 * time.Minute)); !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
	})
}

func TestBurstWarnsOfJobsThatPruneBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNight(t)
		for range 3 {
			n.remove("ci", 48*time.Hour)
		}
		const warning = "job nightly will prune its backups"
		n.mu.Lock()
		for i := 1; i < 3; i++ {
			n.bin[i].Plan.Remains = []op.PlanItem{{Kind: op.PlanActiveJob, Note: warning}}
		}
		n.mu.Unlock()
		if got := n.person.take(6 * time.Minute); len(got) != 1 || strings.Count(got[0].Text, warning) != 1 {
			t.Errorf("got %+v, want the warning once", got)
		}
	})
}

func TestVoidedOrderStrandsItsGuestsInOneNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNight(t)
		for range 3 {
			n.remove("ci", 48*time.Hour)
		}
		n.person.take(6 * time.Minute)
		n.mu.Lock()
		for _, r := range n.bin {
			r.Wait.State, r.Wait.At, r.Wait.Why = bin.StateStranded, time.Now(), "its standing order is void"
			r.Status.Phase, r.Status.Guest = request.PhaseStranded, bin.StateStranded
		}
		n.mu.Unlock()
		got := n.person.take(6 * time.Minute)
		if len(got) != 1 || !strings.HasPrefix(got[0].Title, "3 guests that ci removed can't be") || !strings.Contains(got[0].Text, "is void") {
			t.Errorf("got %+v", got)
		}
	})
}
