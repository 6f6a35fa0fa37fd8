package gateway

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// The host's page preselects every stopped guest for a Bulk Start, and a start keeps a guest in the recycle bin. People don't mean
// that, so those guests are left out.

// startOutsideBin forwards a Bulk Start without the guests in the recycle bin. It reports whether it has answered.
func (g *Gateway) startOutsideBin(w http.ResponseWriter, r *http.Request, c call.Call) bool {
	start, ok := c.BulkStart()
	if !ok {
		return false
	}

	all, err := g.readBin(r.Context())
	if isBuilding(err) { // during an outage the call passes, because it may start the ledger's database
		if _, ok := g.identify(w, r, c); ok {
			replyNotDone(w, c, "Bulk Start needs the list of removed guests, so try again later, or start guests one at a time", err)
		}
		return true
	}

	inBin := func(vmid int) bool { return all[vmid] != nil && isRemoved(all[vmid]) }
	if len(all) == 0 || (len(start.Listed) > 0 && !slices.ContainsFunc(start.Listed, inBin)) {
		return false
	}

	if err := g.cfg.Callers.mayOnEach(r.Context(), r, numbersIn(c, "vms"), "VM.PowerMgmt"); err != nil {
		refuseCaller(w, c, err)
		return true
	}
	if start.Refusal != "" {
		g.refuse(w, r, c, call.Verdict{Why: start.Refusal})
		return true
	}

	chosen, err := g.guestsToStart(r.Context(), start)
	if err != nil {
		replyNotDone(w, c, "writ can't see which guests this call starts", err)
		return true
	}
	switch rest := slices.DeleteFunc(slices.Clone(chosen), inBin); len(rest) {
	case len(chosen):
		return false
	case 0: // without a list, the host would start all guests
		g.refuse(w, r, c, call.Verdict{Why: fmt.Sprintf(
			"nothing was started, because the chosen guests are in the recycle bin: "+
				"to get one back, click Keep on writ's page (writ keep %d), or the guest's own Start", chosen[0])})
	default:
		g.passSome(w, r, c, rest)
	}
	return true
}

// isRemoved reports whether a guest is in the recycle bin, or on its way in.
func isRemoved(x *bin.Guest) bool { return x.Removed() || (x.InBin() && x.State == bin.StateEntering) }

func (g *Gateway) guestsToStart(ctx context.Context, start call.BulkStart) (vmids []int, _ error) {
	if len(start.Listed) > 0 {
		return start.Listed, nil
	}
	guests, err := g.cfg.BulkGuests(ctx)
	for _, guest := range slices.DeleteFunc(guests, func(guest op.Observed) bool { return !start.Picks(guest) }) {
		vmids = append(vmids, guest.VMID)
	}
	return vmids, err
}
