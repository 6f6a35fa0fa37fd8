package notice

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/attention"
)

// A flakyTarget fails once, and counts the later notices.
type flakyTarget struct{ tries, accepted int }

func (f *flakyTarget) Send(context.Context, Notice) error {
	if f.tries++; f.tries == 1 {
		return errors.New("busy")
	}
	f.accepted++
	return nil
}

func (*flakyTarget) NoticeSent(string)             {}
func (*flakyTarget) NoticeGivenUp(string)          {}
func (*flakyTarget) NoticeWaits(string, time.Time) {}

func TestOutageOfLedgerIsAnnouncedOnceWithoutLedger(t *testing.T) {
	target, tracker, down := new(flakyTarget), new(attention.Tracker), attention.Entry{Kind: attention.Ledger}
	sender := NewSender(Config{
		Recipients: []Recipient{{Name: "team", Target: target}}, Observer: target, Log: slog.New(slog.DiscardHandler),
		Tracker: tracker,
	})
	for _, outage := range []string{"first", "first", "first", "second"} {
		sender.SendUnrecorded(t.Context(), OfAttention(attention.Occurrence{Entry: down, Key: outage}))
	}
	if target.accepted != 2 || target.tries != 3 {
		t.Errorf("got %+v, want one retry, and one notice for each outage", target)
	}
	now := time.Date(2027, 1, 25, 0, 0, 0, 0, time.UTC)
	for minute, want := range []int{2, 2, 3, 3} {
		var list []attention.Entry
		if minute < 2 {
			list = []attention.Entry{down}
		}
		now = now.Add(time.Minute)
		tracker.Update(list, now)
		if sender.ClearUnrecorded(t.Context(), now); target.accepted != want {
			t.Errorf("minute %d: got %d notices, want %d: one all-clear when the ledger is back", minute, target.accepted, want)
		}
	}
}
