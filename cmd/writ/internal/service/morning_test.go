//go:build slow || long

package service

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// An inbox keeps the titles of its notices.
type inbox struct {
	mu     sync.Mutex
	titles []string
}

func (i *inbox) Send(_ context.Context, n notice.Notice) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.titles = append(i.titles, n.Title)
	return nil
}

// notify sends the service's notices about requests, ops and the recycle bin, until the result is called.
func (s *binSite) notify(to ...notice.Recipient) (stop func()) {
	v := s.service
	sender := notice.NewSender(notice.Config{
		Store: v.Store, Recipients: to, End: collectors{v}.endOfLedger, Make: v.feed().NoticeOf, Now: v.notifier.current,
		Streams: eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, request.StreamPrefix}},
		Clock:   clock.System{}, Observer: v.metrics.Notices(nil), Log: slog.New(slog.DiscardHandler), Bin: v.Desk.UpdateAndListBin,
	})
	ctx, cancel := context.WithCancel(s.tb.Context())
	var running sync.WaitGroup
	running.Go(func() { sender.Run(ctx) })
	return func() { cancel(); running.Wait() }
}

func TestNightOfRemovalsSendsTwoNoticesAndAsksForNoApproval(t *testing.T) {
	t.Parallel()
	const guests = 11
	s := newCISite(t, guests+1)
	s.inBubble(t, func(t *testing.T) {
		ctx := t.Context()
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		var person, successes, program inbox
		stop := s.notify(
			notice.Recipient{Name: "alice", Target: &person},
			notice.Recipient{Name: "ben", Target: &successes, Kinds: []notice.Kind{notice.OpSucceeded}},
			notice.Recipient{Name: "hook", Target: &program, Program: true},
		)
		tool := ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}
		s.must(tool.call(ctx, http.MethodGet, "/nodes/pve1/qemu/200/config", new(struct{})))
		for _, power := range []string{"start", "stop"} {
			s.must(tool.call(ctx, http.MethodPost, "/nodes/pve1/qemu/200/status/"+power, new(string)))
			sleep(10 * time.Second)
		}
		for i := range guests {
			s.must(tool.remove(ctx, firstInBin+i))
			sleep(5 * time.Second)
		}
		s.wantWaiting(guests)
		open, err := s.service.Desk.List(ctx, request.Caller{Name: "test", ReadsAll: true}, request.Query{State: request.StateOpen})
		s.must(err)
		for _, r := range open.Requests {
			if r.Missing != "" || len(r.MaySign) > 0 { // writ status and the page count those
				t.Errorf("guest %s needs approval: %s", r.Plan.Target, r.Missing)
			}
		}
		sleep(ciUndo + time.Minute)
		s.wantWaiting(0)
		stop()
		if got := person.titles; len(got) != 2 || !strings.HasPrefix(got[0], ciClient+" removed 11 guests") ||
			!strings.HasPrefix(got[1], "11 guests that "+ciClient+" removed are destroyed from") {
			t.Errorf("people got %q", got)
		}
		if len(program.titles) != 3*guests+1 || len(successes.titles) == 0 {
			t.Errorf("a program got %q, and a reader of successes %q", program.titles, successes.titles)
		}
	})
}

func TestRemoveSendsPersonOneNotice(t *testing.T) {
	t.Parallel()
	s := newCISite(t, 12)
	s.inBubble(t, func(t *testing.T) {
		var person, program inbox
		stop := s.notify(notice.Recipient{Name: "alice", Target: &person}, notice.Recipient{Name: "hook", Target: &program, Program: true})
		sleep(time.Second)
		tool := ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}
		s.must(tool.remove(t.Context(), firstInBin))
		sleep(2 * time.Minute)
		stop()
		if len(person.titles) != 1 || !strings.HasPrefix(person.titles[0], "Destroy ") || len(program.titles) != 2 {
			t.Errorf("a person got %q, and a program %q", person.titles, program.titles)
		}
	})
}
