package proxmox

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// hostCall lists the guests that a node's reboot or shutdown stops, and what is on a storage that is removed. A host-call itself destroys
// nothing, so the digest covers neither.
func (x *planner) hostCall(ctx context.Context) {
	c, _ := x.in.Params.ParseCall() // the intent is valid
	switch c.Topic {                //nolint:exhaustive // the words of the others say it all
	case class.NodeReboot, class.NodeShutdown:
		guests, err := x.host.NamedGuests(ctx)
		if err != nil {
			x.unread("the guests of the node", err)
		}
		for _, g := range guests {
			if g.Node == x.seen.Node && g.Status == "running" {
				x.plan.Stops = append(x.plan.Stops,
					op.PlanItem{
						Kind: op.PlanGuest, Name: fmt.Sprintf("%s/%d", g.Guest.Type, g.Guest.VMID),
						Note: "is shut down with its node, unless HA moves it",
					})
			}
		}
	case class.StorageRemoval:
		volumes, err := x.host.ListVolumes(ctx, x.seen.Node, c.Storage())
		if err != nil {
			x.unread("what is on storage "+c.Storage(), err)
		}
		for _, v := range volumes {
			x.addRemaining(op.PlanItem{Kind: op.PlanVolume, Name: v.VolID, Note: "stays, but is out of reach"})
		}
	}
}
