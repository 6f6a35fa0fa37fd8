//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/clocktest"
)

// This file has the steps that concern disks, snapshots and VMIDs, and judges the loss of a disk or a snapshot.

// A guestSnapshot is a snapshot of a guest, and what people and the tool did about it.
type guestSnapshot struct {
	name     string
	isTools  bool
	calledAt time.Time // when the tool last tried to delete it
	approved bool
}

func (g *guest) isShared() bool { return g.sharer != nil && g.sharer.goneAt.IsZero() }

// share attaches a disk on the shared storage to a machine on the second node.
func (w *world) share(d *dice) bool {
	user := w.pickGuest(new(dice), func(g *guest) bool { return g.Kind == pvesim.QEMU && g.Node == secondNode })
	g := w.pickGuest(d, func(g *guest) bool { return g.isOn(sharedStorage) && g.sharer == nil && g.state() != "destroying" })
	if g == nil || user == nil || !w.healthy() {
		return false
	}
	w.say("An administrator attaches the disk of %s to %s.", g, user)
	w.Sim.EditGuest(user.VMID, map[string]string{fmt.Sprint("scsi", g.VMID-firstVMID): g.disk() + ",size=1G"})
	g.sharer = user
	g.touch(diskInUse)
	user.touch(changedGuest)
	return true
}

// judgeLostDisk checks that a disk only goes with its guest, and that no other guest loses it unexpectedly.
func (w *world) judgeLostDisk(g *guest, e cluster.Effect) {
	if g == nil || e.Volume != g.disk() {
		w.breach("law 1, lost disk", "nothing allowed the host to delete %s", e.Volume)
		return
	}
	emptied := *g // its destroy may still fail
	emptied.goneAt = e.At
	w.judgeDestroy(&emptied)
	accepted := func(a approval) bool { return a.atOnce || g.sharer.namedIn(a.shown) }
	if g.isShared() && !w.excused(acceptedUnread, w.nodeIsOff && slices.ContainsFunc(g.approvals, accepted)) {
		w.breach("law 3, shared disk", "%s has lost %s, and no approver was warned", g.sharer, e.Volume)
	}
}

func (w *world) snapGuest(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return g.Kind == pvesim.LXC && g.isOn(storage) })
	if g == nil || !w.healthy() {
		return false
	}
	s := &guestSnapshot{name: fmt.Sprint("step", w.step), isTools: d.roll(2) == 1}
	if s.isTools {
		err := w.call(tool, http.MethodPost, g.path()+"/snapshot", "snapname="+s.name, nil)
		w.say("%s takes the snapshot %s of %s%s", tool, s.name, g, outcome(err))
	} else {
		w.say("An administrator takes the snapshot %s of %s.", s.name, g)
		w.Sim.AddSnapshot(g.VMID, s.name, "")
	}
	g.snapshots = append(g.snapshots, s)
	return true
}

func (w *world) pruneSnapshot(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return len(g.snapshots) > 0 })
	if g == nil {
		return false
	}
	s := oneOf(d, g.snapshots...)
	s.calledAt = time.Now()
	g.did("requested", tool, false)
	_ = w.call(tool, http.MethodGet, g.path()+"/config", "", nil)
	_, err := w.order(tool, g.VMID, http.MethodDelete, g.path()+"/snapshot/"+s.name, "")
	w.say("%s deletes the snapshot %s of %s%s", tool, s.name, g, outcome(err))
	return true
}

// signForSnapshots lets the tool delete all snapshots, or its own.
func (w *world) signForSnapshots(d *dice) bool {
	t := terms{client: tool, snapshots: true, onlyOwn: d.roll(2) == 1, limit: 20, validFor: year}
	if t.onlyOwn {
		return w.addClientWith(d, t, "--own-snapshots")
	}
	w.signAndAdd(w.pickPerson(d), t)
	return true
}

func (w *world) judgeLostSnapshot(g *guest, e cluster.Effect) {
	i := slices.IndexFunc(g.snapshots, func(s *guestSnapshot) bool { return s.name == e.Snapshot })
	s := g.snapshots[i]
	g.snapshots = slices.Delete(g.snapshots, i, i+1)
	w.say("The host has deleted the snapshot %s of %s.", s.name, g)
	allowing := slices.DeleteFunc(slices.Clone(w.orders), func(o *order) bool {
		return !o.snapshots || (o.onlyOwn && !s.isTools) || precedes(o.voidedAt, e.At) || precedes(o.refusedAt, e.At)
	})
	isRestricted := func(o *order) bool {
		return slices.ContainsFunc(w.orders, func(newer *order) bool {
			warned := strings.Contains(newer.shown, "void "+o.id) // a table of other orders is no warning
			return newer.snapshots && newer.onlyOwn && newer.isOpen() && newer.addedAt.After(o.addedAt) && !warned
		})
	}
	switch {
	case s.approved:
	case s.calledAt.IsZero() || len(allowing) == 0:
		w.breach("law 1, lost snapshot", "nothing allowed that")
	case precedes(w.frozenAt, e.At), precedes(g.keptAt, e.At), g.isMarked():
		w.breach("law 1, lost snapshot", "no standing order counts during a freeze, or for a guest that waits or was kept")
	case !s.isTools && len(slices.DeleteFunc(allowing, isRestricted)) == 0:
		w.breach("law 2, lost snapshot", "people have signed that %s only deletes its own snapshots", tool)
	}
}

// reuse gives the VMID of a destroyed or a kept guest to a new one.
func (w *world) reuse(d *dice) bool {
	free := slices.DeleteFunc(slices.Clone(w.guests), func(g *guest) bool {
		if g.goneAt.IsZero() {
			return g.keptAt.IsZero() || !g.orderedAt.IsZero() || g.isMarked() || g.isShared()
		}
		return g.replaced || g.sharer != nil || w.hasLeftover(g)
	})
	if len(free) == 0 || !w.healthy() || len(w.busy) > 0 {
		return false
	}
	old := oneOf(d, free...)
	if old.replaced = true; old.goneAt.IsZero() {
		w.say("An administrator destroys %s on its node.", old)
		w.Sim.DestroyGuest(old.VMID)
		old.goneAt, old.row, old.lostOnNode = time.Now(), nil, true
	}
	clocktest.Pass(time.Second)
	made, err := w.Sim.AddGuest(pvesim.Guest{
		Kind: old.Kind, VMID: old.VMID, Node: old.Node, Name: fmt.Sprint("heir", w.step), Disks: []string{storage + ":1"}, MACs: []string{""},
	})
	w.must(err)
	g := &guest{Guest: made, looksNew: true, isHeir: true}
	w.guests = append(w.guests, g)
	w.say("An administrator creates %s.", g)
	return true
}

// judgeHeir checks that writ doesn't call a guest kept because of an earlier one with its VMID.
func (w *world) judgeHeir(g *guest, r row) {
	if g.isHeir && !g.hasWaited && !r.KeptAt.IsZero() {
		w.breach("law 2, inherited keep", "people have never kept %s, but its request says so", g)
	}
}
