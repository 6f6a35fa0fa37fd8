package status

import (
	"cmp"
	"time"

	"github.com/writ-pve/writ/projections"
)

// indexChange copies a row to the time of its newest attempt, void or settlement, and removes the copy from before. The original stays,
// so that paging can't miss it.
func indexChange(view *projections.Changes, r *row, at sortKey, before time.Time) {
	if earlier := at.withTime(before); !before.IsZero() && earlier != at {
		view.Delete(rows + string(earlier))
		view.Delete(guestKey(r.Target.Owner()) + string(earlier))
	}

	// Queries by effect need the time of the attempt, even if people have settled that later.
	for _, t := range []time.Time{r.retriedWithEffect(), r.Changed} {
		if later := at.withTime(t); !t.IsZero() {
			view.SetValue(rows+string(later), r)
			indexGuest(view, r, later)
		}
	}
}

// listsAt reports whether the query lists an op under this key, and not under that of another of its rows.
func (q *Query) listsAt(key sortKey, o *Op) bool {
	at := o.Began
	switch {
	case q.OpID != "" || o.State == Corrupt: // the indexes of attempts and of corrupt ops only have the original
	case q.ByChange:
		at = cmp.Or(o.Changed, at)
	case q.ByEffect:
		at = cmp.Or(o.Retried, at)
	}
	return key == key.withTime(at)
}
