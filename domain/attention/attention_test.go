package attention_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/attention"
)

func answering(entries []attention.Entry, err error) func(context.Context) ([]attention.Entry, error) {
	return func(context.Context) ([]attention.Entry, error) { return entries, err }
}

func TestUnreadableSourceIsListedAsUnknown(t *testing.T) {
	got := attention.Collect(t.Context(), []attention.Source{
		{About: "the recycle bin", Read: answering(nil, errors.New("down"))},
		{About: "the freeze", Read: answering([]attention.Entry{{Kind: attention.Frozen}}, nil)},
	})
	if len(got) != 2 || got[0].Kind != attention.Frozen || got[1].Text != "Can't check the recycle bin: down" || got[1].Remedy == "" {
		t.Errorf("got %+v", got)
	}
}

func TestHangingLedgerIsNamedInTimeAndAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := func(context.Context) ([]attention.Entry, error) {
			<-t.Context().Done()
			return nil, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		sources := []attention.Source{{Read: hangs, Failure: attention.Entry{Kind: attention.Ledger}}, {About: "the recycle bin", Read: hangs}}
		for range 50 {
			sources = append(sources, attention.Source{Read: answering(nil, nil), Failure: attention.Entry{Kind: attention.Host}})
		}
		if got := attention.Collect(ctx, sources); len(got) != 1 || got[0].Kind != attention.Ledger {
			t.Errorf("got %+v", got)
		}
	})
}

func TestEachOccurrenceHasOneKey(t *testing.T) {
	var tracker attention.Tracker
	now := time.Date(2027, 1, 25, 0, 0, 0, 0, time.UTC)
	keysAfter := func(d time.Duration, entries ...attention.Entry) string {
		now = now.Add(d)
		var keys []string
		for _, o := range tracker.Update(entries, now) {
			keys = append(keys, o.Key)
		}
		return strings.Join(keys, ",")
	}
	host, frozen := attention.Entry{Kind: attention.Host, Notify: attention.IfLasting}, attention.Entry{Kind: attention.Frozen, Subject: "1"}
	if got := keysAfter(0, host, frozen, attention.Entry{Kind: attention.Stuck, Notify: attention.Elsewhere}); got != "frozen 1" {
		t.Errorf("at first: got %q", got)
	}
	outage := keysAfter(attention.GracePeriod, host)
	if later := keysAfter(time.Hour, host); outage == "" || later != outage {
		t.Errorf("one outage has the keys %q and %q", outage, later)
	}
	keysAfter(time.Minute)
	if blip := keysAfter(time.Minute, host); blip != "" {
		t.Errorf("a short outage has the key %q", blip)
	}
	if second := keysAfter(attention.GracePeriod, host); second == "" || second == outage {
		t.Errorf("the second outage has the key %q", second)
	}
}
