package notice_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/notice"
)

// lists shows a list of what needs attention for some time, as the service does.
func (w *world) lists(d time.Duration, entries ...attention.Entry) {
	const every = 30 * time.Second
	for range d / every {
		var due []notice.Notice
		for _, o := range w.tracker.Update(entries, time.Now()) {
			due = append(due, notice.OfAttention(o))
		}
		w.mu.Lock()
		w.now = due
		w.mu.Unlock()
		clocktest.Pass(every)
	}
}

// wantNotices compares the beginnings of the ids in a mailbox, which must all differ.
func wantNotices(t *testing.T, m *mailbox, want ...string) {
	t.Helper()
	got := m.all()
	distinct := slices.Compact(slices.Sorted(slices.Values(got)))
	if !slices.EqualFunc(got, want, strings.HasPrefix) || len(distinct) < len(got) {
		t.Fatalf("got %q, want %q", got, want)
	}
}

func TestSentAlarmGetsOneAllClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const alarm, allClear = "attention-not-ready", "clear-attention-not-ready"
		w, team, ci := newWorld(t), new(mailbox), new(mailbox)
		start := func() (stop func()) {
			w.tracker, w.now = new(attention.Tracker), nil
			return w.run(notice.Recipient{Name: "team", Target: team, Kinds: []notice.Kind{notice.Alarm}},
				notice.Recipient{Name: "ci", Target: ci, Kinds: []notice.Kind{notice.OpFailed}})
		}
		problem := attention.Entry{Kind: attention.NotReady, Subject: "disk"}
		stop := start()
		w.lists(2*time.Minute, attention.Entry{Kind: attention.Host, Notify: attention.IfLasting})
		w.lists(10 * time.Minute)
		wantNotices(t, team) // a blip has neither

		w.lists(time.Minute, problem)
		w.lists(10*time.Minute, attention.Entry{Kind: attention.Host, Notify: attention.Elsewhere})
		wantNotices(t, team, alarm) // an incomplete list proves nothing
		w.lists(2 * time.Minute)
		wantNotices(t, team, alarm, allClear)

		w.lists(time.Minute, problem)
		stop()
		stop = start()
		w.lists(2 * time.Minute) // until the problem is found again
		w.lists(10*time.Minute, problem)
		wantNotices(t, team, alarm, allClear, alarm)

		problem.Edition = "worse"
		w.lists(10*time.Minute, problem)
		stop()
		defer start()()
		w.lists(time.Hour)
		wantNotices(t, team, alarm, allClear, alarm, alarm, allClear)
		wantNotices(t, ci)
	})
}

func TestSuspensionGetsAllClear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, team := newWorld(t), new(mailbox)
		why := errors.New("the clock is wrong")
		w.tracker, w.now = new(attention.Tracker), []notice.Notice{notice.OfSuspension(why, time.Now())}
		defer w.run(notice.Recipient{Name: "team", Target: team})()
		w.lists(10*time.Minute, attention.OfInstance(attention.Instance{Suspended: why})...)
		wantNotices(t, team, "attention-halted")
		w.lists(2 * time.Minute)
		wantNotices(t, team, "attention-halted", "clear-attention-halted")
	})
}

func TestLostNoticeIsListedUntilOneArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		team := &mailbox{fails: func(try int) error {
			if try <= 2 {
				return &notice.RefusedError{Why: "403"}
			}
			return nil
		}}
		defer w.run(notice.Recipient{Name: "team", Target: team, Kinds: []notice.Kind{notice.OpSucceeded}})()
		w.happens()
		for _, want := range []string{"refused: 403", "refused: 403", "", ""} {
			clocktest.Pass(time.Minute)
			if got, err := w.sender.Deliveries(t.Context(), new(notice.Delays)); err != nil || len(got) != 1 || got[0].Lost != want {
				t.Fatalf("got %+v, %v; want %q", got, err, want)
			}
			clocktest.Pass(time.Hour)
		}
		wantNotices(t, team, "test-")
	})
}

func TestUnreachableCollectorIsAmongDeliveries(t *testing.T) {
	delays, since := &notice.Delays{Observer: newWorld(t).figures}, time.Unix(1_800_000_000, 0)
	delays.NoticeWaits("siem", since)
	got, err := notice.NewSender(notice.Config{}).Deliveries(t.Context(), delays)
	if want := (attention.Delivery{Recipient: "siem", WaitingSince: since}); err != nil || len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, %v", got, err)
	}
}
