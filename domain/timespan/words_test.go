package timespan_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/timespan"
)

func TestWords(t *testing.T) {
	for text, want := range map[string]string{
		"1m": "1 minute", "90s": "1 minute 30 seconds", "24h": "1 day", "36h": "1 day 12 hours", "2w": "14 days", "0s": "0 seconds",
	} {
		d, err := timespan.Parse(text)
		if got := timespan.Words(d); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}
