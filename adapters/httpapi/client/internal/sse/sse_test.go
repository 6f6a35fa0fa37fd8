package sse_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/client/internal/sse"
)

// Only complete messages are delivered, and nothing panics.
func FuzzReadMessages(f *testing.F) {
	f.Add("id: a:b:1\ndata: {}\n\n")
	f.Add(": heartbeat\n\n")
	f.Add("event: end\ndata: {\"status\":503}\n\nid: 1\n")
	f.Add("data\n\n\n\ndata:x\r\n\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		n := 0
		err := sse.ReadMessages(strings.NewReader(text), func(m sse.Message) error {
			n++
			if strings.Contains(m.Name+m.ID+m.Data, "\n") {
				t.Errorf("a field holds a line end: %+v", m)
			}
			return nil
		})
		if !errors.Is(err, sse.ErrLost) || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the end gives %v, want a lost connection", err)
		}
		if ends := strings.Count(text, "\n"); n > ends {
			t.Errorf("%d events in %d lines", n, ends)
		}
	})
}
