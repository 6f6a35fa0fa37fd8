//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// losePeer leaves pve1 as the last of two nodes.
func losePeer(w *servicetest.World, expectOneVote bool) {
	w.T.Helper()
	sitetest.NoError(w.T, w.Sim.Node("pve2", pvesim.NodeControl{Up: new(false)}))
	sitetest.NoError(w.T, w.Sim.Node("pve1", pvesim.NodeControl{Quorate: new(false)}))
	sitetest.NoError(w.T, w.Sim.Node("pve1", pvesim.NodeControl{ExpectOneVote: expectOneVote}))
	if a := w.Call(w.Host, "GET", "/cluster/status"); !strings.Contains(string(a.Data), `"quorate":0`) {
		w.T.Fatalf("got %s, want no quorum", a.Data)
	}
}

func TestLastNodeOnlyDestroysAfterExpectingOneVote(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		for _, expectOneVote := range []bool{false, true} {
			w := servicetest.NewWorld(t, "pve1", "pve2")
			upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
			losePeer(w, expectOneVote)
			exit := w.Approved(newestRequest(w, 105), upid)
			if (exit == "OK") != expectOneVote || hasVolume(w, "local-lvm:vm-105-disk-0") == expectOneVote {
				t.Errorf("expects one vote: %t; the task ended with %s", expectOneVote, exit)
			}
		}
	})
}

func TestOnlyFreshAnswerOfSameNodeProvesQuorum(t *testing.T) {
	for name, answer := range map[string]string{
		"no quorum any more": `[{"type":"quorum","node":"pve1","quorate":0}]`,
		"another node":       `[{"type":"quorum","node":"pve2","quorate":1}]`,
		"another row":        `[{"type":"master","node":"pve1","quorate":1}]`,
		"no value":           `[{"type":"quorum","node":"pve1","status":"OK"}]`,
		"no list":            `"OK"`,
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t, "pve1", "pve2")
				losePeer(w, true)
				host := w.Service.Host
				ctx := host.ReadOnce(t.Context())
				for _, want := range []bool{true, false} {
					if state, err := host.State(ctx, host.Front); err != nil || state.Quorate != want {
						t.Errorf("got %+v, %v; want quorum: %t", state, err, want)
					}
					answerAlways(w, "GET", "/cluster/ha/status/current", answer)
				}
			})
		})
	}
}
