//go:build slow || long

package text_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/internal/text"
)

func TestFormat(t *testing.T) {
	for _, want := range []string{"0s", "250ms", "1m", "1m30s", "1h", "10h0m1s", "24h", "47h59m", "2d", "13d23h59m56s", "366d"} {
		d, err := text.ParseDuration(want)
		if got := text.FormatDuration(d); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestParse(t *testing.T) {
	const day = 24 * time.Hour
	for typed, want := range map[string]time.Duration{
		"0": 0, "90m": 90 * time.Minute, "24h": day, "8760h": 365 * day, "-5m": -5 * time.Minute,
		"1d": day, "365d": 365 * day, "2w": 14 * day, "1w2d": 9 * day, "1d12h30m": day + 12*time.Hour + 30*time.Minute,
	} {
		if got, err := text.ParseDuration(typed); err != nil || got != want {
			t.Errorf("%q: %s, %v; want %s", typed, got, err, want)
		}
	}
	for _, typed := range []string{
		"", "1", "d", "-1d", "1.5d", "1d-5h", "1d2w", "1D", "1 d", "1d1", "1y", "99999w", "1d2000000h", "999999999d",
	} {
		if got, err := text.ParseDuration(typed); err == nil {
			t.Errorf("%q was accepted as %s", typed, got)
		}
	}
}
