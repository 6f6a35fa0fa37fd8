package status

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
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

// followLateKeep adds a person's keep to an order that the service had voided before, such as that of a stranded guest.
func followLateKeep(ctx context.Context, view *projections.Changes, e eventstore.Recorded) error {
	var kept bin.Kept
	if isKeep := e.Type == bin.TypeKept && op.Unmarshal(e.Data, &kept) == nil; !isKeep || !bin.IsCaller(kept.By) {
		return nil
	}

	at, found, err := view.Get(ctx, byNonce+string(kept.Request))
	if err != nil || !found {
		return err
	}
	r, err := readRow(ctx, view, rows+string(at))
	if err != nil || r.state() != Voided || r.VoidedBy != "" {
		return err
	}

	before := r.Changed
	r.Changed = kept.At
	r.involve(kept.By)
	view.SetValue(rows+string(at), &r)
	indexChange(view, &r, sortKey(at), before)
	return nil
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
