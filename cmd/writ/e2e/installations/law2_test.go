package installations

import (
	"encoding/json"
	"slices"
	"time"
)

// Law 2: nothing gets weaker as a side effect. See also judgeDestroy.

// isOverruled reports whether people signed a stricter order for the client before a removal.
func (w *world) isOverruled(o *order, g *guest, r removal) bool {
	return slices.ContainsFunc(w.orders, func(newer *order) bool {
		follows := newer.Client == o.Client && !newer.lost && newer.AddedAt.After(o.AddedAt) && newer.AddedAt.Before(r.at)
		return follows && newer.covers(g) && length(newer.Undo) > length(o.Undo)
	})
}

// judgeRevival checks that an order that has ended only works again if people are told.
func (w *world) judgeRevival(o *order) {
	switch {
	case o.State == "refused":
		o.refusedAt = time.Now()
	case o.State == "active" && !o.refusedAt.IsZero():
		if !w.told(o.refusedAt, o.namedIn) {
			w.breach("law 2, revived order", "standing order %s had ended, and people weren't told that it works again", o.id())
		}
		o.refusedAt = time.Time{}
	}
}

// judgeAudit checks that the audit accepts what the gate has allowed.
func (w *world) judgeAudit() {
	var report struct{ Findings []map[string]any }
	a := w.execute(alice, "--json audit verify")
	if err := json.Unmarshal(a.out, &report); w.leads && (err != nil || a.ok() != (len(report.Findings) == 0)) {
		w.breach("law 2, audit", "%s", a.text)
	}
	for _, f := range report.Findings {
		if f["kind"] != "seal-differs" || !w.lostChanges {
			w.breach("law 2, audit", "%v", f)
		}
	}
}
