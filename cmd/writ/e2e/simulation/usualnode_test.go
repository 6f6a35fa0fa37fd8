//go:build slow || long

package simulation_test

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// usualNode is the node of the adapter's BaseURL.
const usualNode = "pve1"

// followFront switches to a fallback node, as the service does, until the process dies.
func (p *process) followFront(h *proxmox.Host) {
	if p.sim.requests != nil {
		return // these histories last for days
	}
	ctx := asking(context.Background(), "choose", "the front node")
	var before inventory.Fallback
	for p.Wait(ctx, inventory.ChooseFrontEvery) == nil {
		h.ChooseFront(ctx)
		if now, _ := h.Fallback(); now.Node != before.Node {
			p.sim.figures.Events["switches of the front node"]++
			before = now
		}
	}
}

// planLossOfUsualNode makes the usual node fail once in a history with faults, for long enough that another one replaces it.
func (w *world) planLossOfUsualNode() {
	s := w.sim
	d := diceFor(s.seed, "loss of the usual node", 1)
	if s.faulty > 0 {
		s.after(d.between(15*time.Second, 2*time.Minute), func() { w.loseUsualNode(&d) })
	}
}

func (w *world) loseUsualNode(d *dice) {
	s := w.sim
	if slices.ContainsFunc(w.names, func(node string) bool { return w.amiss[node] }) {
		return // the others need their quorum
	}
	s.figures.Events["losses of the usual node"]++

	lasts := d.between(30*time.Second, 90*time.Second)
	if d.per1000(400) {
		w.loseNode(usualNode, lasts)
		return
	}

	state := []cluster.Corosync{cluster.CorosyncStopped, cluster.CorosyncNeverStarted, cluster.CorosyncRemoved}[d.upTo(3)]
	s.tell(usualNode, "has no corosync")
	w.amiss[usualNode] = true
	w.control(usualNode, pvesim.NodeControl{Corosync: state})
	w.changeMembers(d)
	s.after(lasts, func() {
		w.amiss[usualNode] = false
		w.control(usualNode, pvesim.NodeControl{Member: new(true)})
	})
}

// changeMembers runs pvecm delnode for the usual node, and pvecm create on it, or one of the two, or neither.
func (w *world) changeMembers(d *dice) {
	s := w.sim
	if d.per1000(600) {
		s.figures.Events["removals of the usual node"]++
		s.tell(usualNode, "is removed from the cluster")
		w.control(usualNode, pvesim.NodeControl{Member: new(false)})
	}

	if d.per1000(600) {
		s.figures.Events["clusters founded by the usual node"]++
		s.tell(usualNode, "founds a cluster")
		w.control(usualNode, pvesim.NodeControl{Corosync: cluster.CorosyncFounded})
	}
}

// loseNode switches a node off for a while, or cuts it off from the quorum.
func (w *world) loseNode(node string, lasts time.Duration) {
	const offOrCutOff = 17
	w.fateOfNode(node, offOrCutOff, lasts)
}
