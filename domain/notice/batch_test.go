package notice_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
)

// A phone is a target that keeps its notices.
type phone struct {
	mu  sync.Mutex
	got []notice.Notice
}

func (p *phone) Send(_ context.Context, n notice.Notice) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.got = append(p.got, n)
	return nil
}

// take returns the notices since the last call, after a while.
func (p *phone) take(after time.Duration) (all []notice.Notice) {
	time.Sleep(after)
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	all, p.got = p.got, nil
	return all
}

// runRequests starts a leader for which event n is ben's request to destroy web-n.
func (w *world) runRequests(to ...notice.Recipient) (stop func()) {
	s := notice.NewSender(notice.Config{
		Store: w.store, Recipients: to, Streams: eventstore.Filter{StreamPrefixes: []string{"op-"}}, Page: "https://writ.example.org",
		Make: func(_ context.Context, e eventstore.Recorded) (*notice.Notice, error) {
			return notice.OfRequest(requestFor(int(e.ID[0]), "They are old")), nil
		},
		End: w.end, Now: func(context.Context) []notice.Notice { return nil },
		Clock: clocktest.Clock{}, Observer: w.figures, Log: slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	synctest.Wait()
	return func() { cancel(); running.Wait() }
}

func TestBatchSendsOneNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, person, program := newWorld(t), new(phone), new(phone)
		to := []notice.Recipient{{Name: "bob", Target: person}, {Name: "hook", Target: program, Program: true}}
		stop := w.runRequests(to...)
		for range 3 {
			w.happens()
			clocktest.Pass(2 * time.Second)
		}
		got := person.take(time.Minute)
		const text = "ben says: “They are old”\nNO RECYCLE BIN: Destroy web-1? No backup.\nNO RECYCLE BIN: Destroy web-2? No backup.\nNO RECYCLE BIN: Destroy web-3? No backup.\n" +
			"Approve or decline them: writ approve 00000001 00000002 00000003"
		if len(got) != 1 || got[0].Title != "NO RECYCLE BIN: Destroy 3 guests? No backup." || got[0].Text != text ||
			strings.Count(got[0].Link, ",") != 2 {
			t.Errorf("three requests: got %+v", got)
		}
		if got := program.take(0); len(got) != 3 {
			t.Errorf("a program got %d of 3 notices", len(got))
		}

		w.happens()
		if got := person.take(5 * time.Second); len(got) != 1 || got[0].Title != "NO RECYCLE BIN: Destroy web-4? No backup." {
			t.Errorf("a later request: got %+v", got)
		}

		// The leader stops while it holds a batch.
		for range 35 {
			w.happens()
		}
		synctest.Wait()
		stop()
		stop = w.runRequests(to...)
		if got := person.take(time.Minute); len(got) != 1 || got[0].Title != "NO RECYCLE BIN: Destroy 35 guests? No backup." ||
			!strings.Contains(got[0].Text, "and 25 more") {
			t.Errorf("after a stop: got %+v", got)
		}
		stop()
		defer w.runRequests(to...)()
		if got := person.take(time.Minute); len(got) > 0 {
			t.Errorf("sent again: %+v", got)
		}
	})
}

func TestSteadyRequestsDoNotHoldNoticesForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, person := newWorld(t), new(phone)
		defer w.runRequests(notice.Recipient{Name: "bob", Target: person})()
		for range 40 {
			w.happens()
			clocktest.Pass(2 * time.Second)
		}
		var titles []string
		for _, n := range person.take(time.Minute) {
			titles = append(titles, n.Title)
		}
		got := fmt.Sprint(titles)
		if got != "[NO RECYCLE BIN: Destroy 31 guests? No backup. NO RECYCLE BIN: Destroy 9 guests? No backup.]" {
			t.Errorf("got %s", got)
		}
	})
}
