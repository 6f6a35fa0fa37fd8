package orderview

import (
	"cmp"
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
)

// Unfinished lists the open calls on some targets, and then their ops in flight, so that it can't miss a call that becomes an op.
// inFlight is the view of the recovery queue.
func Unfinished(
	ctx context.Context, list *requests.List, inFlight *projections.Runner, now time.Time, wanted func(op.Target) bool,
) ([]op.Nonce, error) {
	calls, err := list.OpenCallsOn(ctx, now, wanted)

	var items []recoveryqueue.Item
	unread := inFlight.ReadCurrent(ctx, func(view projections.ViewReader, _ eventstore.Cursor) (err error) {
		items, err = recoveryqueue.New(view).List(ctx)
		return err
	})

	var nonces []op.Nonce
	for _, item := range items {
		isTargetUnknown := item.Target == op.Target{}
		if item.Nonce != "" && (isTargetUnknown || wanted(item.Target)) {
			nonces = append(nonces, item.Nonce)
		}
	}
	for _, call := range calls {
		nonces = append(nonces, call.Nonce)
	}
	return nonces, cmp.Or(err, unread)
}
