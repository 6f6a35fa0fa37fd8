package route_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/humatest"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

func TestPreferReadsEveryLine(t *testing.T) {
	_, api := humatest.New(t)
	var recordOnly bool
	huma.Post(api, "/keep", func(_ context.Context, in *struct{ route.Preference }) (*struct{}, error) {
		recordOnly = in.RecordOnly()
		return &struct{}{}, nil
	})

	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/keep", nil)
	r.Header["Prefer"] = []string{"return=minimal", "respond-async"}
	api.Adapter().ServeHTTP(httptest.NewRecorder(), r)
	if !recordOnly {
		t.Error("the second line was ignored")
	}
}

func TestPreferFindsRespondAsyncAmongOtherPreferences(t *testing.T) {
	for header, want := range map[string]bool{
		"respond-async":                   true,
		"Respond-Async":                   true,
		"wait=10, respond-async; x=1":     true,
		"":                                false,
		"return=minimal":                  false,
		"handling=lenient; respond-async": false,
	} {
		if got := (route.Preference{Prefer: header}).RecordOnly(); got != want {
			t.Errorf("%q: got %t", header, got)
		}
	}
}
