package requests

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
)

// A StoppedTool had removed a guest that is kept now, so it needs approval to remove, stop or reboot that guest.
type StoppedTool struct {
	Client         string   `json:"client" doc:"The tool."`
	StandingOrders []string `json:"standing_orders" nullable:"false" doc:"To lift the keep for the tool, run: writ standing renew ID... --kept VMID. If this is empty, sign a standing order that lists the guest under kept."`
}

// stoppedTool returns nil if no tool had removed a kept guest, and after an error, because the keep itself has succeeded.
func (a *api) stoppedTool(ctx context.Context, vmid int) *StoppedTool {
	if a.standing == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	remover, err := a.standing.RemoverOf(ctx, vmid)
	if err != nil {
		a.Log.Warn("can't find the tool that had removed a kept guest", "vmid", vmid, "err", err)
	}
	if remover.Client == "" {
		return nil
	}

	tool := &StoppedTool{Client: remover.Client, StandingOrders: []string{}}
	for _, n := range remover.Orders {
		tool.StandingOrders = append(tool.StandingOrders, fmt.Sprintf("%.8s", string(n)))
	}
	return tool
}

// ToolWarnings says for each tool that had removed some kept guests what it needs approval for now, and how people end that.
func ToolWarnings(keeps ...*OpRequest) (warnings []string) {
	var tools []string
	guests, orders := make(map[string][]op.Guest), make(map[string][]op.Nonce)
	for _, r := range keeps {
		if r.StoppedTool == nil {
			continue
		}

		tool := r.StoppedTool.Client
		tools = append(tools, tool)
		guests[tool] = append(guests[tool], op.Guest{Type: op.GuestType(r.Target.Guest.Type), VMID: r.Target.Guest.VMID})
		for _, id := range r.StoppedTool.StandingOrders {
			orders[tool] = append(orders[tool], op.Nonce(id))
		}
	}

	slices.Sort(tools)
	for _, tool := range slices.Compact(tools) {
		which := "this guest, and also to stop or reboot it"
		if len(guests[tool]) > 1 {
			which = "these guests, and also to stop or reboot them"
		}

		slices.Sort(orders[tool])
		howToLift := standing.HowToLift(slices.Compact(orders[tool]), guests[tool]...)
		warnings = append(warnings, fmt.Sprintf("From now on, %s needs approval to remove %s. %s", tool, which, howToLift))
	}
	return warnings
}
