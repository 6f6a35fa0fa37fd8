//go:build slow || long

package service

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// A store's error names the stream, which contains the nonce.
func TestLoggerShortensNonces(t *testing.T) {
	const nonce = "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e"
	err := fmt.Errorf("follow the ledger: read op-%s: %w", nonce, errors.New("disk on fire"))
	for _, format := range []string{"json", "text"} {
		t.Run(format, func(t *testing.T) {
			var out bytes.Buffer
			log := NewLogger("info", format, &out)
			log.With("stream", "op-"+nonce).Warn("about op-"+nonce, "err", err, "revision", 3)
			got := out.String()
			if strings.Contains(got, nonce) || strings.Count(got, "op-6f1c9a0e…") != 3 {
				t.Errorf("got %s, want three times the stream with its nonce shortened", got)
			}
			if !strings.Contains(got, "disk on fire") || !strings.Contains(got, "revision") {
				t.Errorf("got %s, want all the rest as it was", got)
			}
		})
	}
}
