package route_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/bin/keeper"
)

func TestPreferFindsRespondAsyncAmongOtherPreferences(t *testing.T) {
	for header, want := range map[string]bool{
		"respond-async":                   true,
		"Respond-Async":                   true,
		"wait=10, respond-async; x=1":     true,
		"":                                false,
		"return=minimal":                  false,
		"handling=lenient; respond-async": false,
	} {
		if got := keeper.IsRecordOnly(route.Preference{Prefer: header}.Apply(t.Context())); got != want {
			t.Errorf("%q: got %t", header, got)
		}
	}
}
