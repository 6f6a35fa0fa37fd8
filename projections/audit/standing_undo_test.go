package audit_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/projections/audit"
)

const forgedStay = op.Nonce("bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb")

// addWithUndo adds an order with a day of undo, under which the intruder goes on.
func (f *intruder) addWithUndo() {
	f.t.Helper()
	f.order = f.Order(func(s *signedop.StandingOrder) { s.Undo = "1d" })
	if _, err := f.s.Desk.Add(context.Background(), "laptop", "", standingtest.Sign(f.t, f.order)); err != nil {
		f.t.Fatal(err)
	}
}

// countRemoval records a removal under the intruder's order, and returns its document.
func (f *intruder) countRemoval(change func(*signedop.Document)) (counted signedop.Document) {
	f.t.Helper()
	clocktest.Pass(time.Second)
	f.count(func(d *signedop.Document, _ *standing.Used) {
		d.StandingOrder, d.SetAside = f.order.Nonce, forgedStay
		change(d)
		counted = *d
	})
	return counted
}

// destroyAfter records a removal, and its launch some time after its guest entered the recycle bin.
func (f *intruder) destroyAfter(wait time.Duration, entered bool) {
	f.t.Helper()
	doc := f.countRemoval(func(*signedop.Document) {})
	if entered {
		stay := &op.SetAside{SetAside: forgedStay, OpID: "marks", Guest: *doc.Target.Guest, Agent: "lab", At: time.Now().UTC()}
		f.write(op.BinStream(forgedStay), string(forgedStay), op.TypeSetAside, stay)
	}
	f.s.Stop()
	clocktest.Pass(wait)
	f.run(func(d *signedop.Document, s *op.Started) {
		*d, s.Standing = doc, &op.UnderStanding{Order: f.order.Nonce, Use: 1}
	})
}

func TestAuditChecksTheDaysUnderAStandingOrder(t *testing.T) {
	unchanged := func(*signedop.Document) {}
	for name, c := range map[string]struct {
		forge func(*intruder)
		want  string // part of the finding; empty: none about the standing order
	}{
		"on its day":               {func(f *intruder) { f.destroyAfter(24*time.Hour, true) }, ""},
		"a minute early":           {func(f *intruder) { f.destroyAfter(24*time.Hour-time.Minute, true) }, "one that was put there at"},
		"never in the recycle bin": {func(f *intruder) { f.destroyAfter(24*time.Hour, false) }, "one that was not there"},
		"counted without the recycle bin": {
			func(f *intruder) { f.countRemoval(func(d *signedop.Document) { d.SetAside = "" }) }, "one that doesn't go there",
		},
		"valid for too long": {func(f *intruder) {
			f.countRemoval(func(d *signedop.Document) { d.ExpiresAt = d.NotBefore.Add(9 * 24 * time.Hour) })
		}, "one that is valid until"},
		"a renewal that doubles the limit": {func(f *intruder) {
			for range 2 {
				f.countRemoval(unchanged)
				f.countRemoval(unchanged)
				f.addWithUndo()
			}
		}, "4 ops within 1h counted, with those of the order that it renews"},
	} {
		t.Run(name, func(t *testing.T) {
			var w *standingtest.World
			synctest.Test(t, func(t *testing.T) {
				w = standingtest.New(t)
				rule := &w.Policy.Roles["operator"].Allow[0]
				rule.Undo, rule.StandingUndo = "1d", true
				f := newIntruder(t, w)
				defer f.s.Stop()
				f.addWithUndo()
				c.forge(f)
			})
			found := ""
			for _, f := range verify(t, w.Memory, audit.Options{}).Findings {
				if f.Kind == audit.StandingExceeded {
					found += f.Found + "\n"
				}
			}
			if (c.want == "") != (found == "") || !strings.Contains(found, c.want) {
				t.Errorf("got %q, want a finding with %q", found, c.want)
			}
		})
	}
}
