package httpapi_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
)

func TestCursorBelongsToOneHistory(t *testing.T) {
	store := storetest.NewFaulty(storetest.NewMemory(ledgerID))
	for _, history := range []string{"b", "c"} {
		refuse(t, store)
		if err := journal.RecordFork(t.Context(), store, journal.Forked{History: history}); err != nil {
			t.Fatal(err)
		}
	}
	refuse(t, store)
	forks, err := journal.ReadForks(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	var positions []eventstore.Position // the second and the fourth are forks
	for e, err := range store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		positions = append(positions, e.Position)
	}
	at := func(history string, event int) string {
		return fmt.Sprintf("%s:memory%s:%d", ledgerID, history, positions[event])
	}
	s := newSite(t, func(c *httpapi.Config) { c.Ledger, c.Forks = store, forks })
	for event, history := range []string{"", "~b", "~b", "~c", "~c"} {
		if got := s.api.CursorText(eventstore.After(positions[event])); got != at(history, event) {
			t.Errorf("got the cursor %s, want %s", got, at(history, event))
		}
		for _, valid := range []string{history, "~c"} { // an export's header names the newest history
			wantStatus(t, s.do(call{method: http.MethodHead, path: "/v1/events?from=" + at(valid, event)}), http.StatusOK)
		}
	}
	for lost, resume := range map[string]string{
		at("", 1):         at("~b", 1),
		at("", 4):         at("~b", 1),
		at("", 4) + "000": at("~b", 1),
		at("~b", 4):       at("~c", 3),
		at("~unknown", 2): "start",
	} {
		w := s.do(get("/v1/events?from=" + lost))
		wantStatus(t, w, http.StatusPreconditionFailed)
		if p := problemOf(t, w); p.Reason != "cursor-lost" || p.Resume != resume {
			t.Errorf("%s: got %+v, want to resume at %s", lost, p, resume)
		}
	}
}
