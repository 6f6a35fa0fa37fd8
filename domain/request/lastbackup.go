package request

import (
	"context"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/domain/op"
)

// LastBackupWarning warns if the requested deletions leave an existing guest no backup that is proven to be its; otherwise it returns nil.
// The request's plan says which backups those are, so the host isn't asked. Other requests count whether they are open or have run,
// because people may approve them together, or one after the other.
func (rd *Reader) LastBackupWarning(ctx context.Context, r Request) *op.Warning {
	lost := r.Plan.TakesAway
	if r.Plan.Class != op.BackupDelete || len(lost) == 0 || lost[0].PresentGuest == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, objectionsTimeout)
	defer cancel()
	stays := func(b op.PlanItem) bool { return b.PresentGuest != "" && !rd.mayBeDeleted(ctx, b.Name) }
	if slices.ContainsFunc(r.Plan.Remains, stays) {
		return nil
	}

	return &op.Warning{
		Title: lost[0].PresentGuest + " may be left without a backup",
		Text:  "That guest still existed when this was requested. After all requested deletions, no backup remains that is proven to be its.",
	}
}

// mayBeDeleted reports whether a backup's deletion is requested or approved, or if that can't be read.
func (rd *Reader) mayBeDeleted(ctx context.Context, backup string) bool {
	owner := op.Target{Volume: backup}.Owner()
	requests, _, err := rd.Nonces(ctx, Query{Guest: strconv.Itoa(owner), Volume: backup, Limit: MaxPage})

	return err != nil || slices.ContainsFunc(requests, func(n op.Nonce) bool {
		h, err := rd.load(ctx, n)
		deletes := h.Order.Class == op.BackupDelete && h.Order.Target.Volume == backup
		return err != nil || (deletes && (h.State == StateOpen || h.State == StateSubmitted))
	})
}
