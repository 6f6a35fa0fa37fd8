package gateway

import (
	"context"
	"net/http"
	"sync"

	"github.com/writ-pve/writ/domain/client/orders"
)

// A caller with rights on one guest may lack them on the guests and jobs that stand in a call's way. Answers only name those
// for callers who could list them at the host. If the host can't be asked, they aren't named.

func (g *Gateway) seesAllGuests(r *http.Request) bool {
	sees, _ := g.cfg.Callers.holdsLately(r.Context(), r, "/vms", "VM.Audit")
	return sees
}

func (g *Gateway) seesJobs(r *http.Request) bool {
	sees, _ := g.cfg.Callers.holdsLately(r.Context(), r, "/", "Sys.Audit")
	return sees
}

// callerFor returns the caller of an order that other guests can block. The host is only asked if they do block it. That can
// happen while the order is being prepared, shortly after the call was answered.
func (g *Gateway) callerFor(r *http.Request, who Caller) orders.Caller {
	by, later := orderCaller(r, who), r.Clone(context.WithoutCancel(r.Context()))
	by.Limited = sync.OnceValue(func() bool { return !g.seesAllGuests(later) })
	return by
}

// whyUnmet returns why a call's conditions aren't met, as its caller may read it.
func (g *Gateway) whyUnmet(r *http.Request, l orders.Evidence, why string) string {
	if disk := l.Seen.Volume; disk != nil && len(disk.Users) > 0 && !g.seesAllGuests(r) {
		return "delete: the same disk is in use elsewhere: leave it, or ask an administrator"
	}
	return why
}

// visibleTask returns a task as the sender of a request may see it.
func (g *Gateway) visibleTask(r *http.Request, t orders.Task) orders.Task {
	if t.NamesOthers() && !g.seesAllGuests(r) {
		return t.WithoutOthers()
	}
	return t
}

// visibleOrders is visibleTask for the orders of one call.
func (g *Gateway) visibleOrders(r *http.Request, s sharedOrders) (visible sharedOrders) {
	for _, t := range s {
		visible = append(visible, g.visibleTask(r, t))
	}
	return visible
}

// readerOf returns what the sender of a request may see in a task's log. Polling a new task costs no read.
func (g *Gateway) readerOf(r *http.Request, t orders.Task) orders.Reader {
	if t.Phase != orders.Ended && !t.IsSlow(g.cfg.Now()) && !t.NamesOthers() {
		return orders.Reader{}
	}
	return orders.Reader{SeesGuests: g.seesAllGuests(r), SeesJobs: t.Recycled() && g.seesJobs(r)}
}
