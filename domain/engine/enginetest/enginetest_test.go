package enginetest_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestOrderFitsItsTarget(t *testing.T) {
	for _, c := range enginetest.Classes() {
		o := enginetest.NewOrder(t, c, time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC))
		var doc signedop.Document
		if !c.Benign() {
			u, err := signedop.Parse(o.Envelope)
			if err != nil {
				t.Fatal(err)
			}
			doc = u.UnverifiedDocument()
		}
		if why := host.Unmet(o.Intent, doc, o.Seen(enginetest.Untouched)); len(why) > 0 {
			t.Errorf("%s: got unmet preconditions %q", c.Class, why)
		}
	}
}

func TestUntouchedTargetIsNeverDone(t *testing.T) {
	for _, c := range enginetest.Classes() {
		for _, said := range []string{"", enginetest.SaidEarly, enginetest.SaidError, enginetest.SaidKilled} {
			if got := c.Look(enginetest.Look{State: enginetest.Untouched, Said: said}); got.Effect == op.EffectDone {
				t.Errorf("%s, task said %q: got done", c.Class, said)
			}
		}
	}
}
