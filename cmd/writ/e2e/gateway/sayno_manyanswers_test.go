//go:build slow || long

package gateway

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

func TestDeclineOfManyReportsGuestThatIsGone(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		removeMany(w, 2)
		w.Sim.DestroyGuest(301)

		code, said := runNo(w, "decline", "300", "301")
		if code != console.ExitPrecondition || !strings.Contains(said, "301 can't be kept") || strings.Count(said, "Declined: ") != 1 {
			t.Errorf("got exit code %d and\n%s", code, said)
		}
	})
}

func TestKeepOfManyReportsGoneGuestToTokenThatCannotRead(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const secret = "of an emergency button"
		w := newAccidentWorld(t, "14d")
		removeMany(w, 2)
		w.Stop()
		w.Conf.Tokens = []config.Token{{Name: "button", SHA256: op.DigestOf([]byte(secret)), Scopes: []route.Scope{route.ScopeVoid}}}
		w.Start()
		w.Sim.DestroyGuest(301)

		code, said := runNo(w, "keep", "--qemu", "300-301", "--json", "--token-file", writtest.File(t, "token", secret))
		isFinal := code == console.ExitPrecondition || code == console.ExitInFlight // the second if the service has noticed it first
		if !isFinal || !strings.Contains(said, "was destroyed") || strings.Count(said, `"safe":true`) != 1 {
			t.Errorf("got exit code %d and\n%s", code, said)
		}
	})
}

// A repeated keep can answer with another order that it has declined, which has no wait.
func TestKeepOfManyStaysSafeIfItsRepeatHasNoWait(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var keeps atomic.Int64
		service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answer := "{}"
			if r.Method == http.MethodPost && keeps.Add(1) <= 2 {
				answer = `{"nonce":"6f1c9a0e","wait":{"state":"leaving"},"status":{"outcome":"kept","guest":"leaving"}}`
			}
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write([]byte(answer))
		}))

		code, said := writtest.Run(t, approvals.Commands, "keep", "--qemu", "300-301", "--json", "--url", service.URL)
		if code != console.ExitTryAgain || strings.Count(said, `"safe":true`) != 2 {
			t.Errorf("got exit code %d and\n%s", code, said)
		}
	})
}

func TestKeepOfManyCallsNoKeptGuestUnsafe(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newAccidentWorld(t, "14d")
		removeMany(w, 3)
		w.Keep(301)

		code, said := runNo(w, "keep", "300", "301")
		if code != console.ExitOK || strings.Contains(said, "NOT SAFE") || !strings.HasPrefix(said, "1 guest is safe. Still to do: 301\n") {
			t.Errorf("got exit code %d and\n%s", code, said)
		}

		code, said = runNo(w, "keep", "302", "105")
		if code == console.ExitOK || !strings.Contains(said, "1 guest is safe. NOT SAFE so far: 105\n") {
			t.Errorf("with a guest that doesn't wait, got exit code %d and\n%s", code, said)
		}
	})
}
