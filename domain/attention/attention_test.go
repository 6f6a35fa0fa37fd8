package attention

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func answering(entries []Entry, err error) func(context.Context) ([]Entry, error) {
	return func(context.Context) ([]Entry, error) { return entries, err }
}

func TestUnreadableSourceIsListedAsUnknown(t *testing.T) {
	got := Collect(t.Context(), []Source{
		{About: "the recycle bin", Read: answering(nil, errors.New("down"))},
		{About: "the freeze", Read: answering([]Entry{{Kind: Frozen}}, nil)},
	})
	if len(got) != 2 || got[0].Kind != Frozen || got[1].Text != "Can't check the recycle bin: down" || got[1].Remedy == "" {
		t.Errorf("got %+v", got)
	}
}

func TestHangingLedgerIsNamedInTimeAndAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := func(context.Context) ([]Entry, error) {
			<-t.Context().Done()
			return nil, nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		sources := []Source{{Read: hangs, Failure: Entry{Kind: Ledger}}, {About: "the recycle bin", Read: hangs}}
		for range 50 {
			sources = append(sources, Source{Read: answering(nil, nil), Failure: Entry{Kind: Host}})
		}
		if got := Collect(ctx, sources); len(got) != 1 || got[0].Kind != Ledger {
			t.Errorf("got %+v", got)
		}
	})
}

func TestEachOccurrenceHasOneKey(t *testing.T) {
	var tracker Tracker
	now := time.Date(2027, 1, 25, 0, 0, 0, 0, time.UTC)
	keysAfter := func(d time.Duration, entries ...Entry) string {
		now = now.Add(d)
		var keys []string
		for _, o := range tracker.Update(entries, now) {
			keys = append(keys, o.Key)
		}
		return strings.Join(keys, ",")
	}
	host, frozen := Entry{Kind: Host, Notify: IfLasting}, Entry{Kind: Frozen, Subject: "1"}
	if got := keysAfter(0, host, frozen, Entry{Kind: Stuck, Notify: Elsewhere}); got != "frozen 1" {
		t.Errorf("at first: got %q", got)
	}
	outage := keysAfter(GracePeriod, host)
	if later := keysAfter(time.Hour, host); outage == "" || later != outage {
		t.Errorf("one outage has the keys %q and %q", outage, later)
	}
	keysAfter(time.Minute)
	if blip := keysAfter(time.Minute, host); blip != "" {
		t.Errorf("a short outage has the key %q", blip)
	}
	if second := keysAfter(GracePeriod, host); second == "" || second == outage {
		t.Errorf("the second outage has the key %q", second)
	}
}
