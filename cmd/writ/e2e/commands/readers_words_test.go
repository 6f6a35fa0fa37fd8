//go:build slow || long

package commands_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/request"
)

func outputOf(w *servicetest.World, line string) string {
	_, said := writtest.Run(w.T, commands, append(writtest.Words(line), "--url", w.Service.URL)...)
	return said
}

func TestReadersUseOneWordForAnEnd(t *testing.T) {
	for word, other := range map[string]string{"declined": "kept", "kept": "declined"} {
		bubbletest.Run(t, func(t *testing.T) {
			var w *servicetest.World
			if word == "kept" {
				w = servicetest.NewRecyclingWorld(t)
				w.Remove(105)
			} else {
				w = servicetest.NewWorld(t)
				_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, sitetest.Destroy105())
				sitetest.NoError(t, err)
			}
			id := string(w.Requests()[0].Nonce)
			run(w, "requests withdraw --reason no "+id, console.ExitOK, "outcome   "+word)
			askService(t, w) // waits for the lists
			for _, line := range []string{
				"status " + id, "requests show " + id, "requests --all", "ops --all", "ops show " + id, "changes", "applied",
				"audit why " + id,
			} {
				said := outputOf(w, line)
				if !strings.Contains(said, word) || strings.Contains(said, other) || strings.Contains(said, "withdr") {
					t.Errorf("writ %s: want only %q, got\n%s", line, word, said)
				}
			}
			if said := outputOf(w, "audit why 105"); !strings.Contains(said, "local") || strings.Contains(said, "unidentified") ||
				strings.Contains(said, "(kept);") {
				t.Errorf("want one name for the caller, and no repeated outcome, got\n%s", said)
			}
			run(w, "keep no-such", 1, "writ bin")
			if said := outputOf(w, "--json requests show "+id); !strings.Contains(said, `"state":"withdrawn"`) {
				t.Errorf("the released state has changed: %s", said)
			}
		})
	}
}

func TestNoReaderNamesTheDayOfAFrozenGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Remove(105)
		r := w.Requests()[0]
		check := func(when string, wantDay bool) {
			day := console.Time(w.Requests()[0].RunsAt)
			for _, line := range []string{"bin", "requests", "status " + string(r.Nonce)} {
				if said := outputOf(w, line); strings.Contains(said, day) != wantDay {
					t.Errorf("writ %s, %s: its day is %s, got\n%s", line, when, day, said)
				}
			}
		}
		check("before the freeze", true)
		want(t, 0, "", "freeze", "--reason", "attack", "--url", w.Service.URL)
		check("frozen and unapproved", false)
		w.Sign(r)
		check("frozen and approved", false)
	})
}
