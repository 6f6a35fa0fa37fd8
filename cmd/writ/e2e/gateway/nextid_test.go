//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestApprovedCallTurnsOffNextIDSwitch(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		if err := w.Sim.Upgrade("9.3"); err != nil {
			t.Fatal(err)
		}
		w.Sim.SetOption("next-id", "enforce=1,unique=1")
		w.Start()
		alice := pageOf(w, "alice")
		const options, weaker = "/cluster/options", "next-id=lower%3D200%2Cunique%3D1"
		if a := alice.call("PUT", options, "next-id=enforce%3D1%2Clower%3D200%2Cunique%3D1"); a.Success != 1 {
			t.Fatalf("a new range: got %s, want it to pass", a.Body)
		}
		r := alice.asks("PUT", options, weaker)
		if now := alice.call("GET", options, "").Body; !strings.Contains(now, "enforce") {
			t.Fatalf("options before the approval: got %s, want enforce", now)
		}
		w.Sign(r)
		alice.call("PUT", options, weaker)
		if o := endedOp(w, r.Nonce); o.Succeeded == nil {
			t.Errorf("the op is %s: %+v", o.State, o.Failed)
		}
		if now := alice.call("GET", options, "").Body; strings.Contains(now, "enforce") || !strings.Contains(now, "unique") {
			t.Errorf("options: got %s, want unique without enforce", now)
		}
		w.WantSound()
	})
}
