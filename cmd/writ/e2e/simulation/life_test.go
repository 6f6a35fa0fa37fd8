//go:build slow || long

package simulation_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
	"github.com/writ-pve/writ/domain/signedop"
)

// live lets people do one thing, and schedules the next one.
func (w *world) live() {
	s := w.sim
	if s.calm {
		return
	}
	r := &s.rng
	s.after(r.between(time.Second, 8*time.Second), w.live)
	i := s.instances[r.upTo(len(s.instances))]
	switch lead := s.leader(); {
	case lead != nil && r.per1000(930):
		i = lead
	case lead == nil && r.per1000(800):
		return
	}
	vmid := s.vmids[r.upTo(len(s.vmids))]
	switch n := r.upTo(100); {
	case n < 58:
		w.ask(i, vmid)
	case n < 70 && len(s.writs) > 0:
		s.deliver(i, s.writs[max(0, len(s.writs)-1-r.upTo(4))], 0)
	case n < 74 && len(s.writs) > 0:
		s.deliver(i, s.writs[r.upTo(len(s.writs))], 1+r.upTo(3))
	case n < 77 && len(s.writs) > 0:
		s.void(i, s.writs[r.upTo(len(s.writs))])
	case n < 84:
		if left := i.copy.inFlight(); len(left) > 0 {
			s.settle(i, left[r.upTo(len(left))])
		}
	case n < 88:
		w.lift(vmid)
	default:
		w.meddle(vmid)
	}
}

// ask lets people order an op, mostly after making its target ready.
func (w *world) ask(i *instance, vmid int) {
	s := w.sim
	r := &s.rng
	all := op.Orderable()
	class := all[r.upTo(len(all))]
	if r.per1000(120) {
		class = op.GuestDestroy
	}
	if _, ok := w.pve.Guest(vmid); !ok {
		w.create(vmid)
	}
	if !r.per1000(200) {
		w.ready(class, vmid)
	}
	if class.Benign() {
		w.askBenign(i, class, vmid)
		return
	}
	if o := w.order(class, vmid); o != nil {
		s.deliver(i, o, 0)
		if r.per1000(200) {
			s.after(r.within(time.Second), func() { s.deliver(i, o, 0) })
		}
	}
}

// ready brings a guest into the state that ops of a class need.
func (w *world) ready(c op.Class, vmid int) {
	g, _ := w.pve.Guest(vmid)
	if len(w.running(vmid)) > 0 {
		return
	}
	w.lift(vmid)
	if g.Lock != "" {
		w.pve.EditGuest(vmid, map[string]string{"lock": ""})
	}
	if len(g.Disks) == 0 {
		w.pve.DestroyGuest(vmid)
		w.create(vmid)
	}
	switch about := c.On(op.Target{}); { // the others need no state
	case about.Requires(class.Stopped), about.Requires(class.NotRunning):
		w.power(vmid, false)
	case about.Requires(class.Running):
		w.power(vmid, true)
	case about.Requires(class.Asleep):
		w.power(vmid, true)
		w.pve.PauseGuest(vmid)
	}
}

// askBenign orders an unsigned op.
func (w *world) askBenign(i *instance, class op.Class, vmid int) {
	s := w.sim
	p := i.up
	in, ok := w.intent(class, vmid)
	if p == nil || !ok {
		return
	}
	w.benign = append(w.benign, in)
	s.figures.Events["deliveries"]++
	s.tell(string(class), "of", in.Target.String(), "is asked of", p.name)
	ctx, cancel := context.WithCancel(s.caller())
	s.begin(func() {
		defer cancel()
		s.answered(p.engine.RunSignedJob(ctx, job.Submission{Intent: in, SubmittedBy: "caller"}))
	})
}

// intent returns an intent of a class, whose target it makes if needed.
func (w *world) intent(class op.Class, vmid int) (op.Intent, bool) {
	r := &w.sim.rng
	g, ok := w.pve.Guest(vmid)
	in := op.Intent{Class: class, Target: op.Target{Node: g.Node}}
	if class.ActsOnGuest() {
		in.Target.Guest = &op.Guest{Type: op.GuestType(g.Kind), VMID: vmid}
	}
	if !ok || (class.ActsOnGuest() && !in.About().ActsOn(in.Target.Kind())) {
		return in, false
	}
	in.Params = optest.Params(class, in.Target,
		map[string]string{"storage": backups, "snapshot": "one that is found below", "archive": "likewise"})
	switch class { //nolint:exhaustive // the others are about a guest
	case op.GuestDestroy:
		if g.Kind == pvesim.LXC && r.per1000(300) {
			in.Params.Force = new(true)
		}
	case op.RestoreOverwrite:
		in.Params.Archive, in.Params.Storage = w.backup(g), disks
		ok = in.Params.Archive != ""
	case op.SnapshotRollback, op.SnapshotDelete:
		in.Params.Snapshot = w.snapshot(g)
		ok = in.Params.Snapshot != ""
	case op.SnapshotCreate:
		in.Params.Snapshot = fmt.Sprintf("s%d", r.upTo(3))
	case op.BackupDelete:
		in.Target.Volume = w.backup(g)
		ok = in.Target.Volume != ""
	case op.VolumeDelete:
		in.Target.Volume = w.orphan(g)
		ok = in.Target.Volume != ""
	case op.StorageWipe:
		w.wipe(&in)
	case op.GuestShutdown, op.GuestReboot:
		in.Params.Timeout = new(60)
	}
	return in, ok
}

// backup finds or makes a backup of a guest.
func (w *world) backup(g pvesim.Guest) string {
	var found []string
	for _, v := range w.pve.Volumes() {
		if v.Content == "backup" && v.VMID == g.VMID && v.Node == g.Node {
			found = append(found, v.VolID)
		}
	}
	if len(found) > 0 && w.sim.rng.per1000(700) {
		return found[w.sim.rng.upTo(len(found))]
	}
	if len(w.running(g.VMID)) > 0 || w.open(g.VMID) {
		return "" // it is made without the guest's lock, so an op's backup could get the same name
	}
	v, err := w.pve.AddBackup(g.VMID, backups)
	if err != nil {
		return ""
	}
	w.births["volume "+v.VolID]++
	w.sim.tell("backup", v.VolID, "is made by other people")
	return v.VolID
}

// snapshot finds or makes a snapshot of a guest.
func (w *world) snapshot(g pvesim.Guest) string {
	if len(w.running(g.VMID)) > 0 {
		return "" // it may be being made
	}
	if n := len(g.Snapshots); n > 0 {
		return g.Snapshots[n-1-w.sim.rng.upTo(min(n, 2))]
	}
	name := fmt.Sprintf("s%d", w.sim.rng.upTo(3))
	// It is made without a task, so not while an op could miss it.
	if w.open(g.VMID) || !w.pve.AddSnapshot(g.VMID, name, "") {
		return ""
	}
	w.sim.tell("snapshot", name, "of", g.Name, "is made by other people")
	return name
}

// orphan finds or makes an unused volume, unless another node has one with this name.
func (w *world) orphan(g pvesim.Guest) string {
	volid := fmt.Sprintf("%s:vm-%d-disk-9", disks, g.VMID)
	for _, v := range w.pve.Volumes() {
		if v.VolID == volid {
			if v.Node != g.Node {
				return ""
			}
			return volid
		}
	}
	w.made++
	noError(w.pve.AddVolume(pvesim.Volume{
		VolID: volid, Node: g.Node, VMID: g.VMID, Size: int64(w.made) << 20, Content: "images", Format: "raw",
	}))
	w.births["volume "+volid]++
	w.sim.tell("volume", volid, "is made by other people")
	return volid
}

// wipe makes an intent about a pool, which it makes if needed.
func (w *world) wipe(in *op.Intent) {
	r := &w.sim.rng
	p := pvesim.DiskPool{Node: "pve1", Kind: storage.PoolZFS, Name: "tank", Size: 1 << 40, Members: []string{"/dev/sdb"}}
	if r.per1000(500) {
		p = pvesim.DiskPool{Node: "pve2", Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 40, Members: []string{"/dev/sdc"}}
	}
	in.Target.Node = p.Node
	if r.per1000(100) {
		in.Target.Disk = "/dev/sdb"
		in.Target.Node = "pve1"
		return
	}
	in.Target.Pool = &op.Pool{Kind: op.PoolKind(p.Kind), Name: p.Name}
	if r.per1000(300) {
		in.Params.CleanupDisks = new(true)
	}
	if slices.ContainsFunc(w.pve.DiskPools(), func(o pvesim.DiskPool) bool { return o.Name == p.Name }) {
		return
	}
	// Only its size distinguishes it from an earlier one.
	p.Size -= int64(w.births["pool "+p.Name]) << 22
	if err := w.pve.AddDiskPool(p); err == nil {
		w.births["pool "+p.Name]++
		w.sim.tell("pool", p.Name, "is made by other people")
	}
}

// order lets people sign an order for a target as it is now. It returns nil if the host doesn't show the
// target.
func (w *world) order(class op.Class, vmid int) *order {
	s := w.sim
	in, ok := w.intent(class, vmid)
	if !ok {
		return nil
	}
	x, ok := w.people.Executors()[class]
	if !ok {
		return nil
	}
	seen, err := x.Observe(context.Background(), host.Attempt{Intent: in})
	if err != nil || !seen.Found {
		s.tell("cannot be signed for", string(class), in.Target.String())
		return nil
	}
	prize := w.prize(in)
	s.drawn[s.audience]++
	sum := sha256.Sum256(fmt.Appendf(nil, "order %d of %d", s.drawn[s.audience], s.seed))
	lives := []time.Duration{2 * time.Minute, 12 * time.Hour, 12 * time.Hour, 12 * time.Hour}[s.rng.upTo(4)]
	d := signedop.Document{
		Version: 1, Nonce: op.Nonce(fmt.Sprintf("%x", sum[:16])), Audience: agent + "/" + s.audience, Class: class,
		Target: in.Target, Params: in.Params, Expect: expectation(seen),
		Role: "operator", RequestedBy: "alice", NotBefore: s.start.Add(-time.Hour).UTC(),
		ExpiresAt: s.start.Add(lives).UTC(), Reason: "it is time",
	}
	// A calm order must succeed, so it can't claim to be older than its container.
	if s.calm && kindOf(vmid) == pvesim.LXC && d.ExpiresAt.After(s.now()) {
		d.NotBefore = s.now().UTC().Truncate(time.Second)
	}
	o := &order{nonce: d.Nonce, doc: d, vmid: vmid, audience: s.audience, prize: prize}
	who := []signedop.Signer{alice, bob, bob, mallory}[[]int{0, 0, 0, 0, 1, 1, 1, 1, 2, 3}[s.rng.upTo(10)]]
	o.hostile = who == mallory
	raw, err := signedop.Seal(d, who)
	if err != nil {
		s.tell("cannot be signed for", string(class), in.Target.String(), err.Error())
		return nil
	}
	o.envelope = raw
	s.writs = append(s.writs, o)
	s.orders[o.nonce] = o
	return o
}

// expectation returns what people sign of what they saw.
func expectation(seen op.Observed) (x signedop.Expect) {
	if seen.VMID != 0 {
		x.Name, x.Volumes = seen.Name, append([]string{}, seen.Volumes...)
		if seen.Type == op.QEMU {
			x.SMBIOSUUID, x.VMGenID = seen.SMBIOSUUID, seen.VMGenID
		} else {
			x.MACs, x.Digest = append([]string{}, seen.MACs...), seen.Digest
		}
	}
	volume := func(v *op.VolumeSeen) *signedop.VolumeExpect {
		if v == nil {
			return nil
		}
		e := &signedop.VolumeExpect{Size: v.Size}
		if v.CTime != 0 {
			e.CTime = new(v.CTime)
		}
		return e
	}
	x.Archive, x.Volume = volume(seen.Archive), volume(seen.Volume)
	if seen.Snapshot != nil {
		x.Snapshot = &signedop.SnapshotExpect{Time: seen.Snapshot.Time}
	}
	if p := seen.Pool; p != nil {
		x.Pool = &signedop.PoolExpect{Size: p.Size, Members: p.Members}
	}
	if d := seen.Disk; d != nil {
		x.Disk = &signedop.DiskExpect{Serial: d.Serial, WWN: d.WWN, Size: d.Size}
	}
	return x
}
