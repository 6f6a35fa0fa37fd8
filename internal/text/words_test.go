//go:build slow || long

package text_test

import (
	"testing"

	"github.com/writ-pve/writ/internal/text"
)

func TestWords(t *testing.T) {
	for typed, want := range map[string]string{
		"1m": "1 minute", "90s": "1 minute 30 seconds", "24h": "1 day", "36h": "1 day 12 hours", "2w": "14 days", "0s": "0 seconds",
	} {
		d, err := text.ParseDuration(typed)
		if got := text.DurationInWords(d); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", typed, got, err, want)
		}
	}
}
