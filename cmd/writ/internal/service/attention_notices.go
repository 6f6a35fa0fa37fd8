package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/request"
)

// attentionEvery is how often the service looks for new entries, and for requests that need their reminder.
const attentionEvery = 30 * time.Second

// An attentionWatch holds the notices that the last look has found. The sender sends each of them once.
type attentionWatch struct {
	sender  *notice.Sender // nil without recipients
	delays  *notice.Delays
	looking sync.Mutex // guards the sender's unrecorded notices
	tracker attention.Tracker
	due     atomic.Pointer[[]notice.Notice]
}

func (w *attentionWatch) notices() []notice.Notice {
	if due := w.due.Load(); due != nil {
		return append([]notice.Notice{}, *due...)
	}
	return nil
}

// watchAttention keeps those notices up to date.
func (s *Service) watchAttention(ctx context.Context) error {
	if s.watch.sender == nil {
		return nil
	}
	ctx = s.untilClosed(ctx)
	s.running.Go(func() {
		for (clock.System{}).Wait(ctx, attentionEvery) == nil {
			s.lookForNotices(ctx, clock.System{}.Now())
		}
	})
	return nil
}

func (s *Service) lookForNotices(ctx context.Context, now time.Time) {
	s.watch.looking.Lock()
	defer s.watch.looking.Unlock()
	var due []notice.Notice
	for _, o := range s.watch.tracker.Update(look{service: s, now: now}.collect(ctx), now) {
		if o.Kind == attention.Ledger {
			s.watch.sender.SendUnrecorded(ctx, notice.OfAttention(o))
		} else {
			due = append(due, notice.OfAttention(o))
		}
	}
	if s.watch.sender != nil {
		s.watch.sender.ClearUnrecorded(ctx, now)
	}
	due = append(due, s.reminders(ctx, now)...)
	s.watch.due.Store(&due)
}

// reminders returns the reminders of open requests. After an error, the next look finds the rest.
func (s *Service) reminders(ctx context.Context, now time.Time) (all []notice.Notice) {
	if !s.engine.Leadership().Leads {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, attentionEvery)
	defer cancel()
	for q := (request.Query{State: request.StateOpen, Limit: request.MaxPage}); ; {
		page, err := s.desk.List(ctx, request.Caller{Name: "notify", ReadsAll: true}, q)
		for _, r := range page.Requests {
			if d, ok := documentOfRequest(r); ok {
				if n := notice.OfReminder(r, d, now); n != nil {
					all = append(all, *n)
				}
			}
		}
		q.After = page.Next
		if err != nil || q.After == "" {
			return all
		}
	}
}
