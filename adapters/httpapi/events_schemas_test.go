package httpapi_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/writ-pve/writ/domain/catalog"
)

func TestEveryEventTypeHasServedSchema(t *testing.T) {
	w := newSite(t).do(get("/v1/events/schemas"))
	wantStatus(t, w, 200)
	var got struct{ Schemas map[string]*jsonschema.Schema }
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	for _, typ := range catalog.Types() {
		if s := got.Schemas[typ]; s == nil || s.Title != typ || len(s.Properties) == 0 {
			t.Errorf("%s has no schema with members", typ)
		}
	}
}

func TestProjectionsAndIndexesAreRejected(t *testing.T) {
	s := newSite(t)
	ended, cancel := context.WithCancel(t.Context())
	cancel() // otherwise an accepted subscriber would block the test
	for name, hint := range map[string]string{
		"$ce-op":           `use the prefix "op-"`,
		"$idx-ce-op":       `use the prefix "op-"`,
		"$category-op":     `use the prefix "op-"`,
		"$idx-ce-policy":   `use the prefix "policy"`,
		"$et-OpFailed":     `use "OpFailed" in types`,
		"$idx-et-OpFailed": `use "OpFailed" in types`,
		"$idx-user-mine":   "use a prefix such as",
		"$bc-1":            "use a prefix such as",
		"$all":             "use a prefix such as",
		"-op":              "what a shell leaves",
	} {
		w := s.serve(newRequest(t, "GET", "/v1/events?streams=gate-,"+name).WithContext(ended))
		wantStatus(t, w, 422)
		p := problemOf(t, w)
		if len(p.Errors) != 1 || p.Errors[0].Location != "query.streams[1]" || !strings.Contains(p.Errors[0].Message, hint) {
			t.Errorf("%s: problem %+v, want the hint %s", name, p, hint)
		}
	}
}
