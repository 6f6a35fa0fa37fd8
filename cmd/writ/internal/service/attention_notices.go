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
	service *Service

	sender  *notice.Sender // nil without recipients
	delays  *notice.Delays
	looking sync.Mutex // guards the sender's unrecorded notices
	tracker attention.Tracker
	due     atomic.Pointer[[]notice.Notice]
}

func (a *attentionWatch) notices() []notice.Notice {
	if due := a.due.Load(); due != nil {
		return append([]notice.Notice{}, *due...)
	}
	return nil
}

// start keeps those notices up to date.
func (a *attentionWatch) start(_ context.Context, w *workers) error {
	if a.sender == nil {
		return nil
	}
	w.every(attentionEvery, func(ctx context.Context) { a.update(ctx, clock.System{}.Now()) })
	return nil
}

func (a *attentionWatch) update(ctx context.Context, now time.Time) {
	a.looking.Lock()
	defer a.looking.Unlock()

	var due []notice.Notice
	led := a.service.Engine.Leadership().Leads
	for _, o := range a.tracker.Update(look{service: a.service, now: now}.collect(ctx), now) {
		switch {
		case o.Kind == attention.Ledger:
			a.sender.SendUnrecorded(ctx, notice.OfAttention(o))
		case o.Kind == attention.Overdue && !led:
			// A standby doesn't know the cause. After a takeover, its notice would repeat the leader's alarm under another id.
		default:
			due = append(due, notice.OfAttention(o))
		}
	}
	if a.sender != nil {
		a.sender.ClearUnrecorded(ctx, now)
	}

	if a.service.Engine.Leadership().Leads {
		ctx, cancel := context.WithTimeout(ctx, attentionEvery)
		defer cancel()
		due = append(due, a.service.feed().Reminders(ctx, now)...) // after an error, the next look finds the rest
	}
	a.due.Store(&due)
}
