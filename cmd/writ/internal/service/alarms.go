package service

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections/feed"
)

// alarms keeps the alarms of the log until they are in the ledger, for collectors and audits.
type alarms struct {
	agent, instance string

	mu      sync.Mutex
	waiting []notice.RaisedAlarm
	raised  chan struct{} // holds an element after a new alarm
}

// An alarmHandler is a log that also keeps its alarms.
type alarmHandler struct {
	slog.Handler

	alarms *alarms
	attrs  []slog.Attr
}

// Enabled implements slog.Handler. Alarms are errors.
func (h *alarmHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.Handler.Enabled(ctx, level)
}

// WithAttrs implements slog.Handler.
func (h *alarmHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &alarmHandler{h.Handler.WithAttrs(attrs), h.alarms, slices.Concat(h.attrs, attrs)}
}

// WithGroup implements slog.Handler.
func (h *alarmHandler) WithGroup(name string) slog.Handler {
	return &alarmHandler{h.Handler.WithGroup(name), h.alarms, h.attrs}
}

// Handle implements slog.Handler.
func (h *alarmHandler) Handle(ctx context.Context, r slog.Record) error {
	if alarm, ok := journal.AlarmOf(ctx); ok {
		add := func(a slog.Attr) bool {
			alarm += "; " + shortenNonces(nil, a).String()
			return true
		}
		for _, a := range h.attrs {
			add(a)
		}
		r.Attrs(add)
		h.alarms.raise(notice.RaisedAlarm{
			Agent:    h.alarms.agent,
			Instance: h.alarms.instance,
			At:       r.Time.UTC(),
			Message:  text.Shorten(alarm, feed.MaxMessage),
		})
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (a *alarms) raise(alarm notice.RaisedAlarm) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = append(a.waiting, alarm)
	select {
	case a.raised <- struct{}{}:
	default:
	}
}

// record appends alarms to the ledger until ctx ends.
func (a *alarms) record(ctx context.Context, store eventstore.Store) {
	type nothing struct{}
	j := journal.New(store, clock.System{}, journal.Stream[nothing]{
		Name: notice.AlarmStream, Correlation: a.agent, Newest: 1,
		Fold: func(nothing, op.Record) (nothing, error) { return nothing{}, nil },
	})

	for {
		a.mu.Lock()
		waiting := a.waiting
		a.waiting = nil
		a.mu.Unlock()

		for _, alarm := range waiting {
			for {
				_, err := j.Update(ctx, func(nothing) (journal.Event, error) { return alarm, nil })
				if err == nil {
					break
				}
				if (clock.System{}).Wait(ctx, leadershipCheck) != nil {
					return
				}
			}
		}

		select {
		case <-a.raised:
		case <-ctx.Done():
			return
		}
	}
}
