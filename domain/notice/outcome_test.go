package notice_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// hears runs a leader for a minute, in which some events happen, and returns what a recipient gets.
func (w *world) hears(to notice.Recipient, cfg notice.Config, events int) []notice.Notice {
	target := new(phone)
	to.Name, to.Target = "phone", target
	cfg.Store, cfg.End, cfg.Streams = w.store, w.end, eventstore.Filter{StreamPrefixes: []string{"op-"}}
	cfg.Clock, cfg.Observer, cfg.Log = clocktest.Clock{}, w.figures, slog.New(slog.DiscardHandler)
	cfg.Recipients = []notice.Recipient{to}
	cfg.Now = func(context.Context) []notice.Notice { return w.now }

	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() { notice.NewSender(cfg).Run(ctx) })
	defer running.Wait()
	defer cancel()

	synctest.Wait()
	for range events {
		w.happens()
	}
	return target.take(time.Minute)
}

func TestPeopleHearHowUnresolvedOpEnded(t *testing.T) {
	both := []notice.Kind{notice.OpUnresolved, notice.OpFailed}
	for name, c := range map[string]struct {
		to       notice.Recipient
		phase    request.Phase
		restarts bool
		want     []notice.Kind
	}{
		"a repeated failure":         {phase: request.PhaseRunning, want: both},
		"after a restart":            {phase: request.PhaseRunning, restarts: true, want: both},
		"failures aren't chosen":     {to: notice.Recipient{Kinds: both[:1]}, phase: request.PhaseRunning, want: both},
		"a program keeps its choice": {to: notice.Recipient{Kinds: both[:1], Program: true}, phase: request.PhaseRunning, want: both[:1]},
		"the doubt wasn't sent":      {to: notice.Recipient{Kinds: both[1:]}, phase: request.PhaseRunning},
		"the end came first":         {phase: request.PhaseEnded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				r, d := requestFor(1, "It is old")
				failure := &op.Failed{Header: op.Header{OpID: "a-2", Class: d.Class, Target: d.Target}, Effect: op.EffectNone}
				w.now = []notice.Notice{notice.OfUnresolved("a-2", r.Nonce, d, "lost", time.Now(), nil)}
				cfg := notice.Config{
					Make: func(context.Context, eventstore.Recorded) (*notice.Notice, error) {
						return notice.AfterFailure(notice.OfOp(failure, d), failure, failure), nil
					},
					Status: func(context.Context, request.Caller, op.Nonce) (request.Status, error) {
						return request.Status{Phase: c.phase}, nil
					},
				}

				var got []notice.Notice
				if c.restarts {
					got = w.hears(c.to, cfg, 0)
				}
				got = append(got, w.hears(c.to, cfg, 1)...)

				if !slices.EqualFunc(got, c.want, func(n notice.Notice, k notice.Kind) bool { return n.Kind == k }) {
					t.Errorf("got %+v, want %q", got, c.want)
				}
			})
		})
	}
}

func TestNoticeOfOldEventSaysWhenItHappened(t *testing.T) {
	for name, c := range map[string]struct {
		age, uptime time.Duration
		events      int
		dated       bool
	}{
		"news":             {59 * time.Minute, 2 * time.Hour, 1, false},
		"over an hour old": {61 * time.Minute, 2 * time.Hour, 1, true},
		"before the start": {2 * time.Second, time.Second, 1, true},
		"an old batch":     {2 * time.Second, time.Second, 3, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, d := requestFor(1, "It is old")
				at := time.Now().Add(-c.age)
				cfg := notice.Config{
					Started: time.Now().Add(-c.uptime),
					Make: func(_ context.Context, e eventstore.Recorded) (*notice.Notice, error) {
						header := op.Header{OpID: string(e.Stream), Class: d.Class, Target: d.Target, At: at}
						return notice.OfOp(&op.Succeeded{Header: header}, d), nil
					},
				}

				got := newWorld(t).hears(notice.Recipient{}, cfg, c.events)
				if len(got) != 1 || strings.Contains(got[0].Title, notice.Time(at)) != c.dated {
					t.Errorf("got %+v, want one notice, with the time in its title: %t", got, c.dated)
				}
			})
		})
	}
}
