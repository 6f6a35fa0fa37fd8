package gateway

import (
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
)

// colleaguesTasks returns the tasks that a person sees in addition to those listed: the noteworthy ones of any client.
// The person must be allowed to audit the target.
func (g *Gateway) colleaguesTasks(r *http.Request, who Caller, filter taskFilter, listed []orders.Task) []orders.Task {
	if !fromBrowser(r) {
		return nil
	}
	ctx := r.Context()
	tasks, err := g.cfg.Orders.Noteworthy(ctx, func(o *client.Order) bool {
		u, err := ParseUPID(o.UPID)
		if err != nil || !filter.admits(u) {
			return false
		}
		return !slices.ContainsFunc(listed, func(t orders.Task) bool { return t.Order.UPID == o.UPID })
	})
	tasks = slices.DeleteFunc(tasks, func(t orders.Task) bool {
		audits := false
		if err == nil { // after one error, the host would probably keep the list waiting for each of the others
			audits, err = g.cfg.Callers.Audits(ctx, r, t.Order.Intent.Target)
		}
		return !audits
	})
	if err != nil {
		g.cfg.Log.Warn("the tasks of a client's colleagues can't be listed", "client", who.Client, "err", err)
	}
	return tasks
}

// maySee checks that a caller may read another client's task. Like the host, it allows the same user and the node's auditors.
// It also allows the target's auditors, who see the row.
func (g *Gateway) maySee(r *http.Request, who Caller, u UPID, target op.Target) error {
	user, _, _ := strings.Cut(who.AuthID, "!")
	if owner, _, _ := strings.Cut(u.AuthID, "!"); owner == user {
		return nil
	}
	for _, t := range []op.Target{target, {Node: u.Node}} {
		if audits, err := g.cfg.Callers.Audits(r.Context(), r, t); audits || err != nil {
			return err
		}
	}
	return &Refusal{Status: http.StatusForbidden, Text: "Permission check failed (/nodes/" + u.Node + ", Sys.Audit)"}
}
