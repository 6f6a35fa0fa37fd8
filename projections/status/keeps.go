package status

import (
	"context"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// A keep usually has two rows: the withdrawn request, which says who kept the guest and why, and the op that removes the marks of
// the recycle bin. If the request had ended before, the keep only has the latter.

// indexKeep indexes a withdrawn request by the entry in the recycle bin that its withdrawal ended.
func indexKeep(view *projections.Changes, r *row, at []byte) {
	if r.SetAside != "" && (r.VoidedBy != "" || op.SaysKept(r.Message)) {
		view.Set(byKeep+string(r.SetAside), at)
	}
}

// omits reports whether a query with KeepsOnce leaves out a row, because it selects the other row of the same keep, or because
// the row only sets or lifts a pin. An op that hasn't succeeded has more to say, and always stays.
func (q *Query) omits(ctx context.Context, view projections.ViewReader, r *row) (bool, error) {
	if !q.KeepsOnce || r.state() != Succeeded {
		return false, nil
	}
	if r.Class.ChangesPin() {
		isAskedFor := q.Class == r.Class || q.Search == string(r.Class) || q.ID != "" || q.OpID != ""
		return !isAskedFor, nil
	}
	if r.Unmarks == "" {
		return false, nil
	}

	at, found, err := view.Get(ctx, byKeep+r.Unmarks)
	if err != nil || !found {
		return false, err
	}
	data, _, err := view.Get(ctx, rows+string(at))
	if err != nil {
		return false, err
	}
	var withdrawn row
	if err := withdrawn.parse(data); err != nil {
		return false, err
	}

	o, anyOutcome := withdrawn.op(), *q
	anyOutcome.Outcomes = nil
	return q.OpID == "" && !o.Began.Before(q.From) && anyOutcome.matches(&o), nil
}
