//go:build slow || long

package commands

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
)

const notesWithControls = "\x1b[32mtulip\x1b[0m\x00\f <b>end</b>"

func TestGuestWithControlCharactersInNotesPassesThroughBin(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		t.Run(string(kind), func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) { recycleWithNotes(t, kind) })
		})
	}
}

func recycleWithNotes(t *testing.T, kind pvesim.Kind) {
	t.Helper()
	w := servicetest.NewRecyclingWorld(t)
	w.Stop()
	policy := strings.ReplaceAll(read(t, w.Conf.Policy.Path), "undo: 14d", "undo: 10m")
	must(t, os.WriteFile(w.Conf.Policy.Path, []byte(policy), 0o600))
	w.Start()
	t.Setenv("WRIT_URL", w.Service.URL)

	addGuestWith(w, kind, 200, nil)
	w.Call(w.Gateway, "PUT", fmt.Sprintf("/nodes/pve1/%s/200/config", kind), "description="+url.QueryEscape(notesWithControls))
	flag := "--" + string(kind)

	nonce := requestWith(t, flag, "200")
	if g, _ := w.Sim.Guest(200); !g.Protection || !strings.HasPrefix(g.Description, notesWithControls) {
		t.Fatalf("got %+v, want it in the recycle bin, with its notes", g)
	}
	wantNotesAsJSON(w)

	said := mustRun(t, "requests", "show", nonce)
	said += mustRun(t, "bin")
	said += mustRun(t, "keep", flag, "200")
	if strings.ContainsAny(said, "\x1b\x00\f") {
		t.Errorf("the terminal gets control characters: %q", said)
	}
	if g, _ := w.Sim.Guest(200); strings.TrimSpace(g.Description) != notesWithControls {
		t.Errorf("the kept guest has the notes %q", g.Description)
	}

	requestWith(t, flag, "200")
	w.Sign(w.Requests()[0])
	clocktest.Pass(20 * time.Minute)
	if _, found := w.Sim.Guest(200); found {
		t.Error("the guest wasn't destroyed")
	}

	mustRun(t, "audit", "verify")
	for e, err := range w.Service.Store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		must(t, err)
		if strings.Contains(string(e.Data), "tulip") {
			t.Errorf("%s records the notes", e.Type)
		}
	}
}

// wantNotesAsJSON checks that the API returns the notes of guest 200 as valid JSON, which escapes control characters.
func wantNotesAsJSON(w *servicetest.World) {
	w.T.Helper()
	answer, err := http.Get(w.Service.URL + "/v1/guests/200")
	must(w.T, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	must(w.T, err)

	var guest struct{ Notes string }
	must(w.T, json.Unmarshal(body, &guest))
	if !strings.HasPrefix(guest.Notes, notesWithControls) {
		w.T.Errorf("got %s, want the notes", body)
	}
}
