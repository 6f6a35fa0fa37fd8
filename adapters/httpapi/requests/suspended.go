package requests

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

// A SuspendedOrder is a standing order that doesn't cover a kept guest.
type SuspendedOrder struct {
	Client        string `json:"client" doc:"The tool."`
	StandingOrder string `json:"standing_order" doc:"The id of its standing order."`
}

// suspendedOrders returns nothing after an error, because the keep itself has succeeded.
func (a *api) suspendedOrders(ctx context.Context, kept op.Target) (all []SuspendedOrder) {
	if a.standing == nil || kept.Guest == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	orders, err := a.standing.SuspendedByKeep(ctx, kept)
	if err != nil {
		a.Log.Warn("can't list the standing orders that a keep suspends", "vmid", kept.Guest.VMID, "err", err)
	}

	for _, s := range orders {
		all = append(all, SuspendedOrder{Client: s.Client, StandingOrder: fmt.Sprintf("%.8s", string(s.Nonce))})
	}
	return all
}

// SuspensionWarning names the standing orders that some keeps suspend, besides those in [ToolWarnings] and [RotationWarning]; "" if there
// are none.
func SuspensionWarning(keeps ...*OpRequest) string {
	var orders []string
	var guests []op.Guest
	for _, r := range keeps {
		others := slices.DeleteFunc(slices.Clone(r.Suspended), r.hasOwnWarning)
		for _, s := range others {
			orders = append(orders, s.StandingOrder+" of "+s.Client)
		}
		if len(others) > 0 {
			guests = append(guests, op.Guest{Type: op.GuestType(r.Target.Guest.Type), VMID: r.Target.Guest.VMID})
		}
	}
	if len(orders) == 0 {
		return ""
	}

	slices.Sort(orders)
	return fmt.Sprintf("For what is kept, these standing orders are suspended: %s. %s",
		strings.Join(slices.Compact(orders), ", "), standing.HowToLift(nil, guests...))
}

func (r *OpRequest) hasOwnWarning(s SuspendedOrder) bool {
	isRemovers := r.StoppedTool != nil && slices.Contains(r.StoppedTool.StandingOrders, s.StandingOrder)
	return isRemovers || slices.Contains(r.StoppedRotations, StoppedRotation(s))
}

// suspendsCall reports whether people have declined a call at the gateway that a standing order could otherwise cover.
func suspendsCall(r *request.Request) bool {
	s := r.OrderStatus()
	if s.Outcome != request.OutcomeDeclined || s.EndedBy == r.AskedBy || !s.Class.Known() || s.Class.Benign() {
		return false
	}

	hasRequest := r.Origin.Kind == request.FromTool || r.Origin.Kind == request.FromClick
	isUnsigned := s.StandingOrder != "" || s.Role == "" // a call has no role until it is prepared
	return (hasRequest || isUnsigned) && !s.Class.About().NoStandingOrders
}
