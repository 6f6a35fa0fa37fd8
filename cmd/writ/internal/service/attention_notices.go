package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/notice"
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
	if s.engine.Leadership().Leads {
		ctx, cancel := context.WithTimeout(ctx, attentionEvery)
		defer cancel()
		due = append(due, s.feed().Reminders(ctx, now)...) // after an error, the next look finds the rest
	}
	s.watch.due.Store(&due)
}
