//go:build slow || long

package installations

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// Law 2: nothing gets weaker as a side effect. See also judgeDestroy.

// isOverruled reports whether people signed a stricter order for the client before a removal.
func (w *world) isOverruled(o *order, g *guest, r removal) bool {
	return slices.ContainsFunc(w.orders, func(newer *order) bool {
		follows := newer.client == o.client && !newer.restored && newer.addedAt.After(o.addedAt) && newer.addedAt.Before(r.at)
		return follows && newer.covers(g) && newer.undo > o.undo
	})
}

// judgeRevival checks that an order that has ended only works again if people are told.
func (w *world) judgeRevival(o *order) {
	switch {
	case !o.isOpen():
	case !w.accepts(o):
		o.refusedAt = time.Now()
	case !o.refusedAt.IsZero():
		if !w.told(o.refusedAt, o.namedIn) {
			w.breach("law 2, revived order", "standing order %s had ended, and people weren't told that it works again", o.id)
		}
		o.refusedAt = time.Time{}
	}
}

// judgeAudit checks that the audit accepts what the gate has allowed.
func (w *world) judgeAudit() {
	var report struct{ Findings []finding }
	a := w.execute(alice, "--json audit verify")
	if err := json.Unmarshal(a.out, &report); w.leads && (err != nil || a.ok() != (len(report.Findings) == 0)) {
		w.breach("law 2, audit", "%s", a.text)
	}
	for _, f := range report.Findings {
		if !w.excused(lostChanges, slices.ContainsFunc(w.rollbacks, f.isExplainedBy)) {
			w.breach("law 2, audit", "%v", f)
		}
	}
}

type finding struct{ Kind, Expected, Found string }

// A rollback is the time that a machine has lost.
type rollback struct {
	instance    string
	from, until time.Time
}

// isExplainedBy reports whether the finding is about a seal that a machine has made in its lost time.
func (f finding) isExplainedBy(r rollback) bool {
	_, when, _ := strings.Cut(f.Expected, "the gateway of instance "+r.instance+" by ")
	at, err := time.Parse(time.RFC3339, when)
	return f.Kind == "seal-differs" && err == nil && !at.Before(r.from.Truncate(time.Second)) && !at.After(r.until)
}
