package status

import (
	"cmp"

	"github.com/writ-pve/writ/projections"
)

// indexRetry copies a row to the time of a later attempt that took effect. The original stays, so that paging can't miss it.
func indexRetry(view *projections.Changes, r *row, at sortKey) {
	if r.retriedWithEffect().IsZero() {
		return
	}
	later := at.withTime(r.Retried)
	view.SetValue(rows+string(later), r)
	indexGuest(view, r, later)
}

// listsAt reports whether the query lists an op under this key, and not under that of its other row.
func (q *Query) listsAt(key sortKey, o *Op) bool {
	if q.ByEffect && q.OpID == "" && o.State != Corrupt { // the indexes of attempts and of corrupt ops only have the original
		return key == key.withTime(cmp.Or(o.Retried, o.Began))
	}
	return key == key.withTime(o.Began)
}
