package httpapi_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestOpStartedHasItsDocumentWhileTheEnvelopeIsWithheld(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.Now = func() time.Time { return since } })
	envelope := signed(t, nonce, time.Hour)
	var file struct{ Payload []byte }
	if err := json.Unmarshal(envelope, &file); err != nil {
		t.Fatal(err)
	}
	story := viewtest.NewStory(t, s.store, nonce)
	started := claim(story, envelope)
	story.Launching()
	viewtest.NewStory(t, s.store, viewtest.Nonce(1)).Of(op.SnapshotCreate).StartedKeyless("ci")

	events, _ := s.seen(t)
	if e := events[0]; e.Withheld != "envelope" || !bytes.Equal(e.Document, file.Payload) {
		t.Errorf("in flight: got the document %s, and %q withheld", e.Document, e.Withheld)
	}
	for _, e := range events[1:] {
		if e.Document != nil {
			t.Errorf("%s in %s has the document %s", e.Type, e.Stream, e.Document)
		}
	}

	story.Running("UPID:x")
	story.Succeeded()
	events, _ = s.seen(t)
	if e := events[0]; !bytes.Equal(e.Data, started.Data) || !bytes.Equal(e.Document, file.Payload) {
		t.Errorf("once spent: got the data %s and the document %s", e.Data, e.Document)
	}
}

func TestOpenAPIHasTheSchemaOfEveryEvent(t *testing.T) {
	s := newSite(t)
	var served struct{ Schemas map[string]map[string]any }
	var doc struct {
		Components struct {
			Schemas map[string]struct{ Properties map[string]map[string]any }
		}
	}
	if err := json.Unmarshal(s.do(get("/v1/events/schemas")).Body.Bytes(), &served); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(servedDocument(t, s.api), &doc); err != nil {
		t.Fatal(err)
	}

	for _, typ := range catalog.Types() {
		want := served.Schemas[typ]
		delete(want, "$schema")
		if got := doc.Components.Schemas["EventData"].Properties[typ]; got == nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", typ, got, want)
		}
	}

	data := doc.Components.Schemas["LedgerEvent"].Properties["data"]
	if keywords := slices.Sorted(maps.Keys(data)); !slices.Equal(keywords, []string{"description", "x-by-type"}) {
		t.Errorf("data has the keywords %v, but must accept the events of later versions", keywords)
	}
}
