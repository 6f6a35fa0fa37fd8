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
	target := new(flakyTarget)
	sender := NewSender(Config{
		Recipients: []Recipient{{Name: "team", Target: target}}, Observer: target, Log: slog.New(slog.DiscardHandler),
	})
	for _, outage := range []string{"first", "first", "first", "second"} {
		sender.SendUnrecorded(t.Context(), OfAttention(attention.Occurrence{Key: outage}))
	}
	if target.accepted != 2 || target.tries != 3 {
		t.Errorf("got %+v, want one retry, and one notice for each outage", target)
	}
}
