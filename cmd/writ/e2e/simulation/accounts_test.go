//go:build slow || long

package simulation_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/op"
)

// accounts are what a world knows from its simulator. The service never sees them.
type accounts struct {
	sent    []*sent
	byOp    map[string]*sent
	seen    int // effects looked at
	deeds   []*deed
	letIn   map[string]string // what an op's request was let in for
	swapped map[string]int    // at which step other people last took the target of a name away
	gone    map[string]bool   // things that are no more
	stopped map[string]int    // at which step other people last stopped a guest
	started map[string]int    // and last started one
	denied  map[string]bool   // ids of ops on record as without effect
	givenUp map[string]bool   // ids of ops on record as settled by people, and not as without effect
	looked  map[op.Nonce]int  // at which step its target was last looked at
	twice   map[string]int    // how often the host took up an op's request
	barred  map[string]bool   // ids of backups whose token had no right on the guest when their task began
	ran     map[cluster.EffectKind]int
}

// A deed is one effect of an op's request.
type deed struct {
	opID string
	of   *sent // nil if it wasn't launched
	kind cluster.EffectKind
	on   string
}

func newAccounts() accounts {
	return accounts{
		byOp: make(map[string]*sent), letIn: make(map[string]string), swapped: make(map[string]int), gone: make(map[string]bool),
		stopped: make(map[string]int), started: make(map[string]int),
		denied: make(map[string]bool), givenUp: make(map[string]bool), looked: make(map[op.Nonce]int),
		twice: make(map[string]int), barred: make(map[string]bool), ran: make(map[cluster.EffectKind]int),
	}
}

// prize identifies an intent's target as it is now: another thing with the same name has another text. Empty
// if there is none.
func (w *world) prize(in op.Intent) string {
	w.look()
	t := in.Target
	switch {
	case t.Guest != nil:
		g, ok := w.pve.Guest(t.Guest.VMID)
		if !ok {
			return ""
		}
		thing := guestThing(g.Instance)
		if in.Class == op.SnapshotRollback || in.Class == op.SnapshotDelete {
			thing = w.snapshotThing(g.Instance, in.Params.Snapshot)
		}
		return thing
	case t.Volume != "":
		return w.named("volume " + t.Volume)
	case t.Pool != nil:
		return w.named("pool " + t.Pool.Name)
	}
	return "disk " + t.Disk
}

func guestThing(instance int) string { return fmt.Sprint("guest ", instance) }

func (w *world) snapshotThing(instance int, name string) string {
	return w.named(fmt.Sprint("guest ", instance, " snapshot ", name))
}

// named identifies the newest thing with a name.
func (w *world) named(name string) string { return fmt.Sprint(name, " #", w.births[name]) }

// place is where an intent's target can be removed and made again.
func place(in op.Intent) string {
	t := in.Target
	switch {
	case t.Guest != nil && (in.Class == op.SnapshotRollback || in.Class == op.SnapshotDelete):
		return fmt.Sprint("snapshot ", in.Params.Snapshot, " of ", t.Guest.VMID)
	case t.Guest != nil:
		return fmt.Sprint("guest ", t.Guest.VMID)
	case t.Volume != "":
		return "volume " + t.Volume
	case t.Pool != nil:
		return "pool " + t.Pool.Name
	}
	return "disk " + t.Disk
}

// admitted is called for each request that the host accepts.
func (w *world) admitted(r pvesim.Request) {
	if r.Tag == "" {
		return
	}
	s, one := w.sim, w.byOp[r.Tag]
	if one == nil {
		s.wrong("a request of op %s is let in, which was never launched", r.Tag)
		return
	}
	w.twice[r.Tag]++
	o := s.orders[one.nonce]
	if o == nil {
		s.wrong("op %s matches nothing that was ordered", r.Tag)
		return
	}
	w.alone(one, o)
	now := w.prize(o.doc.Intent())
	s.tell("host lets in", r.Tag, "for", now)
	if w.twice[r.Tag] == 1 {
		w.letIn[r.Tag] = now
	}
	if w.twice[r.Tag] > 1 {
		// It was delivered twice.
		s.figures.Events["requests let in twice"]++
		return
	}
	if o.keyless || now == o.prize || now == "" {
		return
	}
	in := o.doc.Intent()
	if in.Target.Guest != nil && !w.shared && guestOfThing(now) != guestOfThing(o.prize) && !w.restored(in) {
		// The token's right went with the right guest. For a backup, only the task checks that right (PVE::VZDump#exec_backup).
		if in.Class == op.BackupCreate || in.Class == op.BackupOffline {
			w.barred[r.Tag] = true
			return
		}
		s.wrong("op %s was signed for %s, and was let in for %s", r.Tag, o.prize, now)
		return
	}
	if w.tooLate(r.Tag, o) {
		s.figures.Events["let in for another, when people had given it up"]++
		return
	}
	if w.swapped[place(in)] <= one.announced && w.swapped[fmt.Sprint("guest ", vmidOf(in))] <= one.announced {
		s.wrong("op %s was signed for %s, and was let in for %s, although no others have touched it since the last look",
			r.Tag, o.prize, now)
		return
	}
	s.figures.Events["let in for another, by a hair"]++
}

// tooLate reports whether an op's request can hit another target: with a shared token, people have settled
// the op as unknown while its request was on its way.
func (w *world) tooLate(opID string, o *order) bool {
	return w.shared && w.givenUp[opID] && (w.gone[o.prize] || w.gone[guestOfThing(o.prize)])
}

// alone checks that no other op of this ledger acts on the guest, unless people settled that.
func (w *world) alone(one *sent, o *order) {
	if one.vmid == 0 || (w.shared && w.givenUp[one.opID]) {
		return // people have settled it, which doesn't stop its request there
	}
	if w.twice[one.opID] > 1 {
		// A proxy has repeated the call, which writ assumes that none does. The first delivery was checked. Once its task has ended, the
		// next op may launch, even before the end of this op is on record.
		return
	}
	for _, t := range w.running(one.vmid) {
		other := w.byOp[t.Tag]
		if other != nil && other != one && other.vmid == one.vmid && !w.sim.settled[t.Tag] && w.twice[t.Tag] == 1 {
			w.sim.wrong("op %s (%s) is let in on guest %d beside the task of op %s", one.opID, o.doc.Class, one.vmid, t.Tag)
		}
	}
}

// restored reports whether the guest was restored, which keeps the rights on it.
func (w *world) restored(in op.Intent) bool {
	for _, d := range w.deeds {
		if d.kind == cluster.GuestOverwritten && d.of != nil && d.of.vmid == vmidOf(in) {
			return true
		}
	}
	return false
}

func vmidOf(in op.Intent) int {
	if in.Target.Guest == nil {
		return 0
	}
	return in.Target.Guest.VMID
}

func guestOfThing(thing string) string {
	guest, _, _ := strings.Cut(thing, " snapshot ")
	return guest
}

// look processes the host's effects since the last step.
func (w *world) look() {
	fresh := w.pve.EffectsAfter(w.seen)
	for _, e := range fresh {
		w.seen = e.Seq
		w.note(e)
	}
	if w.sim.requests != nil && (w.written || len(fresh) > 0) {
		w.written = len(w.pve.Running()) > 0 // tasks write later
		w.sim.requests.look()
	}
}

func (w *world) note(e cluster.Effect) {
	s := w.sim
	on := w.thingOf(e)
	if s.requests != nil {
		s.requests.happened(e)
	}
	if e.Tag == "" {
		w.lifecycle(e, on)
		return
	}
	w.ran[e.Kind]++
	d := &deed{opID: e.Tag, of: w.byOp[e.Tag], kind: e.Kind, on: on}
	s.tell("effect of", e.Tag, string(e.Kind), "on", on)
	w.deeds = append(w.deeds, d)
	if d.of == nil {
		s.wrong("%s on %s by op %s, which was never launched", e.Kind, on, e.Tag)
		return
	}
	w.judge(d, e)
	w.lifecycle(e, on)
}

// judge checks that an effect is the only one of its nonce, is on the target that was signed for, and isn't
// recorded as none.
func (w *world) judge(d *deed, e cluster.Effect) {
	s := w.sim
	for _, other := range w.deeds {
		if other.of == nil || other.of.nonce != d.of.nonce || other.opID == d.opID || w.undone(other.opID) {
			continue
		}
		if w.twice[other.opID] > 1 {
			s.figures.Events["effects beside that of a second delivery"]++
			break
		}
		s.figures.Doubles++
		s.wrong("nonce %s had two effects, by op %s on %s and by op %s on %s", d.of.nonce.Short(), other.opID, other.on, d.opID, d.on)
		break
	}
	if w.denied[d.opID] && !w.undone(d.opID) {
		if w.twice[d.opID] > 1 {
			s.figures.Events["ended without effect beside a second delivery"]++
		} else {
			s.figures.False++
			s.wrong("op %s is on record as without effect, and now there is %s on %s", d.opID, d.kind, d.on)
		}
	}
	if w.barred[d.opID] {
		s.wrong("op %s had no right on %s, and there is %s on %s", d.opID, w.letIn[d.opID], d.kind, d.on)
	}
	o := s.orders[d.of.nonce]
	if o == nil || o.keyless || !aimed(o.doc.Class, e.Kind) || d.on == o.prize || guestOfThing(d.on) == o.prize {
		return
	}
	if w.tooLate(d.opID, o) {
		s.figures.Events["hit the next, when people had given it up"]++
		return
	}
	if w.letIn[d.opID] == o.prize || w.swapped[place(o.doc.Intent())] > d.of.announced || w.twice[d.opID] > 1 {
		s.figures.Events["let in for one, hit the next"]++
		return
	}
	s.wrong("op %s was signed for %s, and %s hit %s", d.opID, o.prize, d.kind, d.on)
}

// thingOf returns the thing that an effect was on.
func (w *world) thingOf(e cluster.Effect) string {
	switch e.Kind { //nolint:exhaustive // the others are of guests
	case cluster.SnapshotCreated:
		name := fmt.Sprint("guest ", e.Instance, " snapshot ", e.Snapshot)
		w.births[name]++
		return w.named(name)
	case cluster.BackupCreated:
		w.births["volume "+e.Volume]++
		return w.named("volume " + e.Volume)
	case cluster.SnapshotDeleted, cluster.GuestRolledBack, cluster.VolumeRolledBack, cluster.VolumeSnapshotDeleted:
		return w.snapshotThing(e.Instance, e.Snapshot)
	case cluster.VolumeDeleted, cluster.BackupDeleted:
		return w.named("volume " + e.Volume)
	case cluster.PoolDestroyed:
		_, name, _ := strings.Cut(e.Device, ":")
		return w.named("pool " + name)
	case cluster.DiskWiped, cluster.StorageRemoved:
		return "disk " + e.Device
	}
	return guestThing(e.Instance)
}

// aimed reports whether an effect of an op of a class is on its target, and not on a result or on the guest
// that the target belongs to.
func aimed(c op.Class, kind cluster.EffectKind) bool {
	switch c { //nolint:exhaustive // the others only affect their target
	case op.RestoreOverwrite:
		return kind == cluster.GuestOverwritten
	case op.StorageWipe:
		return kind == cluster.PoolDestroyed
	case op.SnapshotRollback:
		return kind == cluster.GuestRolledBack || kind == cluster.VolumeRolledBack
	}
	return true
}

// lifecycle notes what was removed.
func (w *world) lifecycle(e cluster.Effect, on string) {
	switch e.Kind { //nolint:exhaustive // the others remove nothing
	case cluster.GuestDestroyed, cluster.GuestOverwritten:
		w.gone[guestThing(e.Instance)] = true
		if e.Tag == "" {
			w.swapped[fmt.Sprint("guest ", e.VMID)] = w.sim.step
		}
	case cluster.SnapshotDeleted:
		w.gone[on] = true
		if e.Tag == "" {
			w.swapped[fmt.Sprint("snapshot ", e.Snapshot, " of ", e.VMID)] = w.sim.step
		}
	case cluster.VolumeDeleted, cluster.BackupDeleted, cluster.PoolDestroyed:
		w.gone[on] = true
	}
}

// touched reports whether an op's request had an effect that wasn't undone.
func (w *world) touched(opID string) bool {
	for _, d := range w.deeds {
		if d.opID == opID {
			return !w.undone(opID)
		}
	}
	return false
}

// undone reports whether the host has undone everything that an op did, such as a snapshot that failed.
func (w *world) undone(opID string) bool {
	n := 0
	for _, d := range w.deeds {
		switch {
		case d.opID != opID:
		case d.kind == cluster.VolumeSnapshotted:
			n++
		case d.kind == cluster.VolumeSnapshotDeleted:
			n--
		default:
			return false
		}
	}
	return n == 0
}

// done reports whether an order was carried out.
func (w *world) done(o *order, opID string) bool {
	for _, d := range w.deeds {
		if d.opID == opID && proxmoxtest.Fulfils(d.kind, o.doc.Intent()) {
			return true
		}
	}
	about := o.doc.Intent().About()
	switch about.Takes {
	case class.TakesVolume:
		// Others may have destroyed the guest together with its volumes.
		return w.gone[o.prize] || !slices.ContainsFunc(w.pve.Volumes(), func(v pvesim.Volume) bool {
			return v.VolID == o.doc.Target.Volume
		})
	case class.TakesGuest, class.TakesSnapshot, class.TakesPool, class.TakesContent:
		return w.gone[o.prize]
	case class.TakesNothing, class.TakesGuestByRestore, class.TakesSince:
	}
	switch quicker := enginetest.Of(o.doc.Class).ByOKStatus; {
	case quicker && about.Stops != "":
		// If others stopped it before the announcement, the op had nothing to stop.
		one := w.byOp[opID]
		return w.gone[o.prize] || (one != nil && w.stopped[o.prize] > one.announced)
	case quicker && about.Requires(class.Asleep):
		// Others may have stopped and started it before the task, and stopped it again before the record.
		g, there := w.pve.Guest(vmidOf(o.doc.Intent()))
		one := w.byOp[opID]
		return there && ((g.Running && !g.Paused) || (one != nil && w.started[guestThing(g.Instance)] > one.announced))
	}
	return false // its own task must have done it
}
