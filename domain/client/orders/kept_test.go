package orders

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

func TestKeepRefusesRepeatedDestroyForAnHour(t *testing.T) {
	at := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		by    string
		after time.Duration
		want  string
	}{
		{"bob", time.Hour - time.Second, "refused by bob: in use"},
		{bin.ByHand, 0, "refused by writ: in use"},
		{"bob", time.Hour, ""},
	} {
		if got := refusalByKeep(&bin.Keep{At: at, By: c.by, Reason: "in use"}, at.Add(c.after)).String(); got != c.want {
			t.Errorf("%s after a keep by %s: got %q, want %q", c.after, c.by, got, c.want)
		}
	}
	if got := refusalByKeep(&bin.Keep{At: at, By: "bob", Reason: request.NoReason}, at).String(); got != "refused by bob: the guest was kept" {
		t.Errorf("after a keep without a reason: got %q", got)
	}
}

func TestWhyAskedBeginsASentence(t *testing.T) {
	t.Parallel()
	if got := whyAsked(standing.ErrNotCovered, nil, "").String(); got != "No standing order covers it" {
		t.Errorf("got %q", got)
	}
}
