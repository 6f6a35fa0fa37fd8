package status

import (
	"context"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/removal"
	"github.com/writ-pve/writ/projections"
)

// removalKey leads from a VMID to the ops that were launched to remove its volumes, and haven't succeeded. They are few, however
// often the VMID is reused.
func removalKey(vmid int) string { return byRemoval + strconv.Itoa(vmid) + "/" }

// indexRemoval updates the keys of removalKey after an event of an op.
func indexRemoval(view *projections.Changes, r *row, e eventstore.Recorded) {
	if !removal.RemovesVolumes(r.Class) || r.Nonce == "" {
		return
	}
	key := removalKey(r.Target.Owner()) + r.Nonce
	switch {
	case e.Type == op.TypeLaunching:
		view.Set(key, []byte(r.Nonce))
	case r.state() == Succeeded:
		view.Delete(key)
	}
}

// FailedRemovals returns the attempts that may have removed snapshots of a VMID's volumes. It misses none that is on record: the
// view and the events after it only name the ops, and their own streams decide.
func (o *Ops) FailedRemovals(ctx context.Context, ledger eventstore.Reader, vmid int) ([]removal.Failure, error) {
	nonces, applied, err := o.indexedRemovals(ctx, vmid)
	if err != nil {
		return nil, err
	}
	for e, err := range ledger.ReadAll(ctx, applied, projections.OpStreams()) {
		if err != nil {
			return nil, err
		}
		if n, ok := announcedRemoval(e, vmid); ok && !slices.Contains(nonces, n) {
			nonces = append(nonces, n)
		}
	}
	var all []removal.Failure
	for _, n := range nonces {
		failures, err := removal.Load(ctx, ledger, n)
		if err != nil {
			return nil, err
		}
		all = append(all, failures...)
	}
	return all, nil
}

// indexedRemovals returns the ops under removalKey, and how far the view had read the ledger.
func (o *Ops) indexedRemovals(ctx context.Context, vmid int) (nonces []op.Nonce, applied eventstore.Cursor, err error) {
	err = o.view.ReadCaughtUp(ctx, func(view projections.ViewReader, at eventstore.Cursor) error {
		applied = at
		for e, err := range view.Scan(ctx, removalKey(vmid)) {
			if err != nil {
				return err
			}
			nonces = append(nonces, op.Nonce(e.Value))
		}
		return nil
	})
	return nonces, applied, err
}

// announcedRemoval returns the op of an event that announces the removal of a VMID's volumes.
func announcedRemoval(e eventstore.Recorded, vmid int) (op.Nonce, bool) {
	if e.Type != op.TypeLaunching {
		return "", false
	}
	event, err := op.Decode(e.Type, e.Data)
	if err != nil {
		return "", false
	}
	h := op.HeaderOf(event)
	return h.Nonce, removal.RemovesVolumes(h.Class) && h.Target.Owner() == vmid
}
