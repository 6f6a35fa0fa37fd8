//go:build slow || long

package installations

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// Law 5: "All is well" is true.

func (w *world) judgeAllIsWell() {
	w.judgeLeftovers()
	if i := slices.IndexFunc(w.status.Attention, func(e entry) bool { return e.Kind == "late-call" }); i >= 0 {
		w.breach("law 5, false alarm", "no history delays a call, but writ says: %s", w.status.Attention[i].Text)
	}
	if !w.status.OK || !w.leads {
		return
	}
	if !w.cutAt.IsZero() || !w.frozenAt.IsZero() {
		w.breach("law 5, removal", "all is well, but no tool could remove a guest")
	}
	if !w.expiredAt.IsZero() && time.Since(w.interruptedAt) > checkupEvery+noticing {
		w.breach("law 5, removal", "all is well, but the token of %s has expired", tool)
	}
	for _, g := range w.guests {
		switch {
		case !g.goneAt.IsZero():
		case g.waits() && g.orderedAt.IsZero():
			w.breach("law 5, kept guest waits", "all is well, but %s is listed as waiting, although people have kept it", g)
		case g.waits() && !g.Protection && time.Since(g.protectedAt) > noticing:
			w.breach("law 5, unprotected", "all is well, but %s is waiting without protection", g)
		case !g.inBin() && g.Protection && w.calm > noticing && !g.orderedAt.IsZero() && g.orderedAt.Before(w.replacedAt):
			w.breach("law 5, unlisted guest", "all is well, but %s has the marks of the recycle bin, and isn't listed", g)
		}
	}
	for _, o := range w.orders {
		if !o.refusedAt.IsZero() && o.isOpen() && !o.announced && !w.told(o.addedAt.Add(time.Second), o.namedIn) && !w.hasOrder(o.client) {
			w.breach("law 5, unannounced end", "all is well, but standing order %s has ended, and people weren't told", o.id)
		}
	}
}

func (w *world) hasOrder(client string) bool {
	return slices.ContainsFunc(w.orders, func(o *order) bool { return o.client == client && o.isOpen() && w.accepts(o) })
}

// judgeRemoval checks the gateway's answer to the first removal of a guest.
func (w *world) judgeRemoval(g *guest, refusal error) {
	if refusal != nil && w.status.OK && w.leads && w.healthy() {
		w.breach("law 5, removal", "all was well, but %s can't be removed", g)
	}
}

func (w *world) judgeTakeover(wasWell bool) {
	if wasWell && !w.leads {
		w.breach("law 5, takeover", "all was well, but the standby hasn't taken over: %v", w.status.Attention)
	}
}

func (w *world) hasLeftover(g *guest) bool {
	return !g.goneAt.IsZero() && !g.replaced && slices.ContainsFunc(w.Sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == g.disk() })
}

func (w *world) judgeLeftovers() {
	for _, g := range w.guests {
		isDue := w.leads && w.calm > noticing && time.Since(g.goneAt) > noticing && !g.dismissed
		if isDue && w.hasLeftover(g) && !strings.Contains(fmt.Sprint(w.status.Attention), g.disk()) {
			w.breach("law 5, leftover", "%s was left behind, and isn't listed", g.disk())
		}
	}
}
