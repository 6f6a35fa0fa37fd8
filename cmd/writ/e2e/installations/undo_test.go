//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/clocktest"
)

// Terraform stops a machine to change its memory.
func TestToolStopsKeptGuestWhileItsKeepIsLifted(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.signAndAdd(alice, terms{client: tool, undo: shortUndo, limit: 20, validFor: year})
		renew := func(args ...string) {
			defer w.inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: storageContent, Status: 500, Reason: "got timeout"})()
			o := w.orders[len(w.orders)-1]
			a := w.run(alice, "standing renew --yes --key "+w.keys[alice]+" "+o.id, args...)
			if !w.addedBy(a.text, o.terms, alice, alice) {
				w.T.Fatal(a.text)
			}
		}
		for _, g := range w.guests[:2] { // a machine and a container
			vmid := fmt.Sprint(g.VMID)
			wantStop := func(when, client string, passes bool) {
				w.Sim.PowerGuest(g.VMID, true)
				clocktest.Pass(settling)
				w.must(w.call(client, http.MethodPost, g.path()+"/status/stop", "", nil))
				clocktest.Pass(settling)
				if now, _ := w.Sim.Guest(g.VMID); now.Running == passes {
					w.T.Errorf("%s, %s: the stop by %s has passed: %t", g, when, client, !passes)
				}
			}
			wantStop("before the removal", driver, true)
			w.removeAs(tool, g)
			clocktest.Pass(settling)
			w.mustRun("keep", vmid)
			wantStop("kept", tool, false)
			renew("--kept", vmid)
			wantStop("lifted", tool, true)
			wantStop("lifted for another client", driver, false)
			renew()
			wantStop("renewed without the guest", tool, false)
			renew("--kept", vmid)
			w.mustRun("keep", vmid)
			wantStop("kept again", tool, false)
		}
	})
}

func TestRequestOnlyAdvisesARenewalThatWorks(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		adviceFor := func(g *guest) string {
			w.mustRun("request --reason unused --in 10m " + g.flag())
			w.mustRun("keep " + g.flag())
			clocktest.Pass(settling)

			call := trial{w: w, guest: g}
			w.must(call.call())
			clocktest.Pass(settling)

			var r struct{ Reason string }
			w.get(w.at, "/v1/requests/"+w.nonceOf(call.task), &r)
			return r.Reason
		}
		wantNewOrder := func(advice string) {
			if strings.Contains(advice, "standing renew") || !strings.Contains(advice, "kept: [") {
				w.T.Errorf("got %q, want the advice to sign a new standing order", advice)
			}
		}

		w.signAndAdd(alice, terms{client: tool, undo: shortUndo, limit: 20, validFor: year})
		_, command, _ := strings.Cut(adviceFor(w.guests[0]), "run writ standing renew ")
		renewal := w.run(alice, "standing renew "+command+" --yes --key", w.keys[alice])
		if !w.addedBy(renewal.text, w.orders[0].terms, alice, alice) {
			w.T.Fatal(renewal.text)
		}

		w.mustRun("standing void --reason unwanted", w.orders[len(w.orders)-1].id)
		wantNewOrder(adviceFor(w.guests[1]))

		w.setUndo(0)
		w.signAndAdd(alice, terms{client: tool, limit: 20, validFor: year})
		wantNewOrder(adviceFor(w.guests[2]))
	})
}
