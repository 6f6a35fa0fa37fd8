//go:build slow || long

package service_test

import (
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/request"
)

func TestRequestWithCorruptStreamNeedsAttention(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		want := func(texts ...string) {
			got, err := w.Service.AttentionToRequests(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			service.WantEntries(t, got, texts...)
		}
		want()
		stream := eventstore.StreamID(request.StreamPrefix + string(w.Requests()[0].Nonce))
		junk := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "RequestTeleported", Data: []byte("{}"), Metadata: []byte("{}")}
		if _, err := w.Service.Store.Append(t.Context(), stream, eventstore.At(0), junk); err != nil {
			t.Fatal(err)
		}
		want("1 request has an unreadable record")
	})
}
