package status

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections"
)

// lateCalls precedes the digest of a contested task's id.
const lateCalls = "x"

// recordLateCall adds a contested task, and ignores the other events of a gate's stream. The engine and the watcher may both record a
// task, and then the first record counts.
func recordLateCall(ctx context.Context, view *projections.Changes, e eventstore.Recorded) error {
	var call outside.LateCall
	if e.Type != op.TypeContested || op.Unmarshal(e.Data, &call.Contested) != nil {
		return nil //nolint:nilerr // the audit reports events that can't be read
	}

	key := lateCalls + op.DigestOf([]byte(call.UPID)).String()
	if _, known, err := view.Get(ctx, key); err != nil || known {
		return err
	}

	at, hasOp, err := view.Get(ctx, opIDKey(call.OpID))
	if err != nil {
		return err
	}
	if hasOp {
		r, err := readRow(ctx, view, rows+string(at))
		if err != nil {
			return err
		}
		call.Nonce, call.Class, call.Target, call.Name = op.Nonce(r.Nonce), r.Class, r.Target, r.Name
	}

	view.SetValue(key, call)
	return nil
}

// LateCalls returns all late calls, newest first. A ledger has few or none. It fails unless it has read every event on record.
func (o *Ops) LateCalls(ctx context.Context) (all []outside.LateCall, _ error) {
	err := o.view.ReadCurrent(ctx, func(view projections.ViewReader, _ eventstore.Cursor) (err error) {
		all, err = scanLateCalls(ctx, view)
		return err
	})
	return all, err
}

// StoredLateCalls is LateCalls for lists. It never waits, and may lag behind the ledger.
func (o *Ops) StoredLateCalls(ctx context.Context) (all []outside.LateCall, _ error) {
	err := o.view.Read(ctx, func(view projections.ViewReader, _ eventstore.Cursor) (err error) {
		all, err = scanLateCalls(ctx, view)
		return err
	})
	return all, err
}

func scanLateCalls(ctx context.Context, view projections.ViewReader) (all []outside.LateCall, _ error) {
	for entry, err := range view.Scan(ctx, lateCalls) {
		var call outside.LateCall
		if err == nil {
			err = op.Unmarshal(entry.Value, &call)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, call)
	}

	slices.SortStableFunc(all, func(a, b outside.LateCall) int { return b.At.Compare(a.At) })
	return all, nil
}
