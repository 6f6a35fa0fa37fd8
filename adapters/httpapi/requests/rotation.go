package requests

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
)

// A StoppedRotation is a standing order under which a tool can't delete a kept guest's snapshots.
type StoppedRotation struct {
	Client        string `json:"client" doc:"The tool."`
	StandingOrder string `json:"standing_order" doc:"The id of its standing order. To let the tool go on, run: writ standing renew ID --kept VMID"`
}

// stoppedRotations returns nothing after an error, because the keep itself has succeeded.
func (a *api) stoppedRotations(ctx context.Context, vmid int) (all []StoppedRotation) {
	if a.standing == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	orders, err := a.standing.StoppedByKeep(ctx, vmid)
	if err != nil {
		a.Log.Warn("can't list the tools that a keep stops", "vmid", vmid, "err", err)
	}
	for _, s := range orders {
		all = append(all, StoppedRotation{Client: s.Client, StandingOrder: fmt.Sprintf("%.8s", string(s.Nonce))})
	}
	return all
}

// RotationWarning names the tools that some keeps stop, and the command that lets them go on; "" if there are none.
func RotationWarning(keeps ...*OpRequest) string {
	var tools []string
	var orders []op.Nonce
	var vmids []int
	for _, r := range keeps {
		for _, s := range r.StoppedRotations {
			tools, orders, vmids = append(tools, s.Client), append(orders, op.Nonce(s.StandingOrder)), append(vmids, r.Target.Guest.VMID)
		}
	}
	return standing.RotationWarning(tools, orders, slices.Compact(vmids)...)
}
