//go:build slow || long

package ops

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// Voiding the wrong one would report success, and leave the other free to run.
func TestVoidNeverGuesses(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := &apiclient.Client{HTTP: http.DefaultClient, Base: writtest.Answers(t, map[string]string{
			"/v1/ops":      `{"ops":[{"nonce":"aaaaaaaa000000000000000000000000"},{"nonce":"bbbbbbbb000000000000000000000000"},{"nonce":"20261226000000000000000000000000"}]}`,
			"/v1/requests": `{"requests":[{"nonce":"aaaaaaaa111111111111111111111111","state":"open"},{"nonce":"bbbbbbbb000000000000000000000000","state":"open"}]}`,
		})}
		t.Chdir(t.TempDir())
		if err := os.WriteFile("20261226", []byte("no writ"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, given := range []string{"aaaaaaaa0", "aaaaaaaa1", "bbbbbbbb"} {
			if n, _, err := nonceOrWrit(t.Context(), c, given); err != nil || !strings.HasPrefix(string(n), given) {
				t.Errorf("%s: got %s, %v", given, n, err)
			}
		}
		for given, want := range map[string]string{"aaaaaaaa": "more than one", "20261226": "readable file", "cccccccc": "no op or request"} {
			if n, _, err := nonceOrWrit(t.Context(), c, given); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %s, %v, want an error with %q", given, n, err, want)
			}
		}
	})
}
