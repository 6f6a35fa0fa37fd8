package gateway

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/bin"
)

// refuseAttachment refuses to give a waiting guest's disk to another guest, which could overwrite it. It reports whether it has
// answered. Unlike a clone, this can lose data, so it doesn't pass while the ledger is unavailable.
func (g *Gateway) refuseAttachment(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	if c.Reads() {
		return false
	}
	for _, a := range c.Attachments() {
		if a.Owner == 0 {
			a.Owner = g.ownerInBin(r.Context(), a.Volume)
		}
		if a.Owner == 0 || a.Owner == a.To {
			continue
		}
		if _, ok := g.identify(w, r, c); !ok {
			return true
		}
		if err := g.mayAttach(r, a); err != nil {
			refuseCaller(w, c, err)
			return true
		}
		waiting, err := g.cfg.Orders.Waiting(r.Context(), a.Owner)
		if err != nil {
			ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
			return true
		}
		if waiting != nil {
			g.refuse(w, r, c, call.Verdict{Why: g.whyNotAttached(r, a, *waiting)})
			return true
		}
	}
	return false
}

// ownerInBin returns the VMID of the guest in the recycle bin that has a volume, or 0. Storage plugins of other vendors don't name
// volumes after their guests.
func (g *Gateway) ownerInBin(ctx context.Context, volume string) int {
	for vmid, guest := range g.recycled(ctx) {
		if slices.ContainsFunc(guest.Order.Disks, func(d bin.Disk) bool { return d.ID == volume }) {
			return vmid
		}
	}
	return 0
}

func (g *Gateway) whyNotAttached(r *http.Request, a call.Attachment, owner bin.Guest) string {
	if sees, _ := g.cfg.Callers.Audits(r.Context(), r, owner.Order.Target); !sees {
		return a.Param + ": the disk's guest waits to be destroyed, so no other guest can get it: ask an administrator"
	}
	return fmt.Sprintf("%s: %s, so no other guest can get its disks: keep it first (writ keep %d)",
		a.Param, owner.WaitText(), a.Owner)
}
