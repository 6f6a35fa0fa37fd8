//go:build slow || long

package apiclient

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestLoginWarnsBeforeItAsksForAnUnencryptedToken(t *testing.T) {
	for address, want := range map[string]bool{
		"http://writ.example.org": true, "https://writ.example.org": false, "http://[::1]:7420": false, "http://localhost": false,
	} {
		var said strings.Builder
		_, _ = askToken(t.Context(), &console.Console{In: strings.NewReader(""), Err: &said}, address) // it sends nothing
		if strings.Contains(said.String(), "unencrypted") != want {
			t.Errorf("%s: got %q", address, &said)
		}
	}
}
