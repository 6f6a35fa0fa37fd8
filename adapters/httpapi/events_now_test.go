package httpapi_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestFromNowSkipsHistoryThatViewsLack(t *testing.T) {
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		for i := range 100 {
			old := make([]eventstore.Proposed, 50)
			for j := range old {
				old[j] = eventstore.Proposed{ID: [16]byte{1, byte(i), byte(j)}, Type: "Old", Data: []byte("{}"), Metadata: []byte("{}")}
			}
			_, err := s.store.Append(t.Context(), eventstore.StreamID(fmt.Sprint("old-", i)), eventstore.NoStream(), old...)
			if err != nil {
				t.Fatal(err)
			}
		}
		story := viewtest.NewStory(t, s.store, nonce)
		story.Started()

		sub := s.listen(l, "?from=now")
		defer sub.conn.Close()
		sub.caughtUp()

		story.Launching()
		if e := sub.event(); e.Type != "OpLaunching" {
			t.Errorf("got %+v, want the new event", e)
		}
	})
}

// An endlessLedger can't say where it ends.
type endlessLedger struct{ route.Ledger }

func (endlessLedger) Newest(context.Context) (eventstore.Position, error) {
	return 0, storetest.ErrInjected
}

func TestFromNowFailsIfEndIsUnknown(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.Ledger = endlessLedger{c.Ledger} })
	wantStatus(t, s.do(get("/v1/events?from=now")), 503)
}

func TestRevokedTokenGetsNoFurtherEvent(t *testing.T) {
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		sub := s.listen(l, "", "Authorization: Bearer "+token)
		defer sub.conn.Close()
		sub.caughtUp()

		_ = s.api.SetTokens(nil)
		clocktest.Pass(time.Second / 2) // the service needs the other half to read its tokens
		viewtest.NewStory(t, s.store, nonce).Started()

		if e := sub.next(); e.name != "end" {
			t.Errorf("got %+v, want the end of the stream", e)
		}
	}, withToken(route.ScopeRead))
}
