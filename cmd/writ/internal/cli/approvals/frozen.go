package approvals

import (
	"context"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// warnOfFreeze warns an approver who may believe that a freeze stops these requests. A failed read doesn't block the approval.
func (a *app) warnOfFreeze(ctx context.Context, c *apiclient.Client, all ...*review) {
	passesFreeze := func(v *review) bool { return v.order.SetAside == "" || v.order.AtOnce }
	if !slices.ContainsFunc(all, passesFreeze) {
		return
	}

	var list requests.StandingList
	if err := c.Get(ctx, "/v1/standing?recent=true", &list); err != nil || !list.Freeze.Frozen {
		return
	}

	effect := "The freeze doesn't stop this request."
	if len(all) > 1 {
		effect = "The freeze only stops requests that wait for their day in the recycle bin."
	}
	console.PrintWarnings(a.Err, []string{
		fmt.Sprintf("%s has frozen writ: %s\n%s", console.OneLine(list.Freeze.By), console.OneLine(list.Freeze.Reason), effect),
	})
}
