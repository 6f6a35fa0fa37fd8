//go:build slow || long

package simulation_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// lift ends a guest's protection. People first wait until no accepted request is delayed, and, with a shared
// token, until no request is on its way.
func (w *world) lift(vmid int) {
	g, ok := w.pve.Guest(vmid)
	if !ok || !g.Protection || len(w.running(vmid)) > 0 {
		return
	}
	for _, f := range w.faults {
		if f.holds() && (f.point == cluster.PointFork || w.shared) {
			return
		}
	}
	if w.shared && w.late > 0 {
		return
	}
	w.pve.EditGuest(vmid, map[string]string{"protection": ""})
	w.sim.tell("guest", g.Name, "is not protected any more")
}

// meddle lets other people change something.
func (w *world) meddle(vmid int) {
	g, ok := w.pve.Guest(vmid)
	if !ok {
		w.create(vmid)
		return
	}
	if len(w.running(vmid)) > 0 {
		return // its configuration is locked
	}
	change := w.change
	if w.sim.requests != nil {
		change = w.sim.requests.change
	}
	w.sim.tell("guest", g.Name, change(g), "by other people")
	w.sim.figures.Events["acts of other people"]++
	w.look()
}

// change changes a guest at random, and returns what happened to it.
func (w *world) change(g pvesim.Guest) (what string) {
	r, vmid := &w.sim.rng, g.VMID
	switch r.upTo(9) {
	case 0, 1:
		what = "is destroyed and made again"
		w.pve.DestroyGuest(vmid)
		w.create(vmid)
	case 2:
		what = "is destroyed"
		w.pve.DestroyGuest(vmid)
	case 3:
		what = "is protected"
		w.pve.EditGuest(vmid, map[string]string{"protection": "1"})
	case 4:
		what = "is locked"
		w.pve.EditGuest(vmid, map[string]string{"lock": "backup"})
	case 5:
		if g.Lock == "" {
			what = "migrates"
			noError(w.pve.MoveGuest(vmid, w.names[r.upTo(3)]))
		}
	case 6:
		what = "is started or stopped"
		w.power(vmid, r.per1000(500))
	case 7:
		what = "has a snapshot made or deleted"
		path := fmt.Sprintf("/api2/json/nodes/%s/%s/%d/snapshot", g.Node, g.Kind, vmid)
		if name := fmt.Sprintf("s%d", r.upTo(3)); slices.Contains(g.Snapshots, name) {
			w.byRoot(g.Node, "DELETE", path+"/"+name, "")
		} else {
			w.byRoot(g.Node, "POST", path, "snapname="+name)
		}
	case 8:
		what = "loses a backup"
		for _, v := range w.pve.Volumes() {
			if v.VMID == vmid && (v.Content == "backup" || strings.HasSuffix(v.VolID, "-disk-9")) {
				w.pve.DropVolume(v.Node, v.VolID)
				w.gone[w.named("volume "+v.VolID)] = true
				w.swapped["volume "+v.VolID] = w.sim.step
				break
			}
		}
	}
	return what
}

// power lets other people start or stop a guest.
func (w *world) power(vmid int, on bool) {
	g, ok := w.pve.Guest(vmid)
	if ok && !on {
		w.stopped[guestThing(g.Instance)] = w.sim.step
	} else if ok && !g.Running {
		w.started[guestThing(g.Instance)] = w.sim.step
	}
	w.pve.PowerGuest(vmid, on)
}

// swap lets other people replace a volume.
func (w *world) swap(t op.Target) {
	if !strings.HasSuffix(t.Volume, "-disk-9") || !w.pve.DropVolume(t.Node, t.Volume) {
		return
	}
	name := "volume " + t.Volume
	w.gone[w.named(name)] = true
	w.swapped[name] = w.sim.step
	w.made++
	noError(w.pve.AddVolume(pvesim.Volume{VolID: t.Volume, Node: t.Node, Size: int64(w.made) << 20, Content: "images", Format: "raw"}))
	w.births[name]++
	w.sim.tell(name, "is replaced by other people")
}

// open reports whether an op on a guest is in flight.
func (w *world) open(vmid int) bool {
	for _, c := range w.sim.copies {
		for _, n := range c.inFlight() {
			if o := w.sim.orders[n]; o != nil && o.vmid == vmid {
				return true
			}
		}
	}
	return false
}

// byRoot sends another administrator's request, which leaves a task.
func (w *world) byRoot(node, method, path, query string) {
	w.serve(pvesim.Request{
		Node: node, Method: method, Path: path, Query: query,
		Header: map[string][]string{"Authorization": {"PVEAPIToken=" + rootToken + "=" + worldSecret}},
	}, func(pvesim.Response) {})
}
