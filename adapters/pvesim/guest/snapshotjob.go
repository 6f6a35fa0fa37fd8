package guest

import (
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// snapshotJob is the worker of a snapshot call. It acts on the guest that has the VMID when it gets a lock.
// (pve-guest-common: PVE::AbstractConfig#snapshot_create, #snapshot_delete, #snapshot_rollback)
type snapshotJob struct {
	s       *Guests
	kind    cluster.GuestKind
	vmid    int
	name    string
	comment string
	memory  bool // create with vmstate
	force   bool // delete although storage fails
	start   bool // after a rollback

	undo []cluster.Drive // volumes that a create has reached
}

// guest returns the guest. Each step looks it up again.
func (j *snapshotJob) guest(t *cluster.Task) (*Guest, string) {
	g := j.s.GuestOn(t.Node, j.kind, j.vmid)
	if g == nil {
		return nil, noConfig(j.kind, t.Node.Name, j.vmid)
	}
	return g, ""
}

// section returns the guest and the snapshot.
func (j *snapshotJob) section(t *cluster.Task) (*Guest, *cluster.Snapshot, string) {
	g, text := j.guest(t)
	if text != "" {
		return nil, nil, text
	}
	sn := g.Conf.Snapshot(j.name)
	if sn == nil {
		return nil, nil, noSnapshot(j.name)
	}
	return g, sn, ""
}

func (j *snapshotJob) write(t *cluster.Task) string { return unwritable(t.Node, j.kind, j.vmid, t.PID) }

// locked runs a step under the config's flock.
func (j *snapshotJob) locked(name string, step func(*cluster.Task) string) []cluster.Stage {
	return underLock(j.kind, j.vmid, cluster.Instant(name, 0, step))
}

func (j *snapshotJob) effect(t *cluster.Task, kind cluster.EffectKind, g *Guest, volid string) {
	j.s.RecordSnapshotEffect(t, kind, g, volid, j.name)
}

// migrationLock takes the lock of replication and migration until the worker ends.
func (j *snapshotJob) migrationLock(failed func(why string) string) cluster.Stage {
	return flockStage(cluster.StageMigration, Migration, j.vmid, failed)
}

// AddSnapshot makes a snapshot of a guest and its volumes at once.
func (s *Guests) AddSnapshot(g *Guest, name, description string) {
	sn := g.Conf.TakeSnapshot(name, description, "", g.Node.Now().Unix())
	for _, d := range cluster.Drives(sn.Values) {
		if _, v := s.storages.Volume(g.Node, d.VolID); v != nil {
			v.Snapshots = append(v.Snapshots, name)
		}
	}
	g.Conf.Values["parent"] = name
	s.keepRegistered(g)
}

// create writes the section and the lock, takes a snapshot of each volume, and then removes lock and snapstate and
// makes the snapshot the parent.
func (j *snapshotJob) create() []cluster.Stage {
	return append([]cluster.Stage{j.s.tasks.StartStage()}, j.locked(cluster.StagePrepare, j.prepareCreate)...)
}

// prepareCreate leaves "lock: snapshot" in the config, which only commit or the clean-up removes.
func (j *snapshotJob) prepareCreate(t *cluster.Task) string {
	g, text := j.guest(t)
	if text != "" {
		return text
	}
	if g.Conf.Values["template"] == "1" {
		return "you can't take a snapshot if it's a template"
	}
	if text := g.Locked(); text != "" {
		return text
	}
	if g.Conf.Snapshot(j.name) != nil {
		return "snapshot name '" + j.name + "' already used"
	}
	covered := cluster.Drives(g.Conf.Values)
	for _, d := range covered {
		if st, v := j.s.storages.Volume(t.Node, d.VolID); st == nil || v == nil || !st.CanSnapshot(v) {
			return "snapshot feature is not available"
		}
	}
	memory := ""
	if j.memory && g.Running {
		memory = j.s.allocateState(t.Node, g, j.name)
	}
	if text := j.write(t); text != "" {
		return text // the volume for the memory stays
	}
	sn := g.Conf.TakeSnapshot(j.name, j.comment, "prepare", t.Node.Now().Unix())
	sn.VMState = memory
	g.Conf.Values["lock"] = "snapshot"
	j.s.keepRegistered(g)

	var plan []cluster.Stage
	if memory != "" {
		plan = append(plan, cluster.Stage{
			Name: cluster.StageMemory, Takes: j.s.cluster.Pace.Power, Cleanup: j.undoCreate, Do: func(t *cluster.Task) string {
				t.Print("saving VM state and RAM using storage '" + storage.StorageOf(memory) + "'")
				t.Print("completed saving the VM state in 1s, saved 16.00 MiB")
				return ""
			},
		})
	}
	for i, d := range covered {
		plan = append(plan, cluster.Stage{
			Name: cluster.StageVolume + strconv.Itoa(i), Takes: j.s.cluster.Pace.Volume, SurvivesInterrupt: true, Cleanup: j.undoCreate,
			Do: func(t *cluster.Task) string { return j.snapshotVolume(t, d) },
		})
	}
	t.Prepend(slices.Concat(plan, j.locked(cluster.StageFinish, j.commit), []cluster.Stage{cluster.EndStage()})...)
	return ""
}

func (j *snapshotJob) snapshotVolume(t *cluster.Task, d cluster.Drive) string {
	if t.Interrupted {
		t.Interrupted = false
		return "received interrupt"
	}
	g, text := j.guest(t)
	if text != "" {
		return text
	}
	if j.kind == cluster.QEMU {
		t.Print("snapshotting 'drive-" + d.Key + "' (" + d.VolID + ")")
	}
	st, v := j.s.storages.Volume(t.Node, d.VolID)
	if text := j.s.storages.Usable(storage.StorageOf(d.VolID), t.Node); text != "" {
		return text
	}
	if v == nil {
		return st.NoVolume(d.VolID)
	}
	v.Snapshots = append(v.Snapshots, j.name)
	j.undo = append(j.undo, d)
	j.effect(t, cluster.VolumeSnapshotted, g, d.VolID)
	return ""
}

// undoCreate removes all of a failed create. After a killed one, lock and section stay.
func (j *snapshotJob) undoCreate(t *cluster.Task) {
	t.Print("snapshot create failed: starting cleanup")
	g, sn, text := j.section(t)
	if text == "" {
		text = j.write(t)
	}
	if text != "" {
		t.Print(text)
		return
	}
	if _, v := j.s.storages.Volume(t.Node, sn.VMState); v != nil {
		v.Drop()
	}
	for _, d := range j.undo {
		if _, v := j.s.storages.Volume(t.Node, d.VolID); v != nil && v.DropSnapshot(j.name) {
			j.effect(t, cluster.VolumeSnapshotDeleted, g, d.VolID)
		}
	}
	g.Conf.DropSnapshot(j.name)
	delete(g.Conf.Values, "lock")
}

func (j *snapshotJob) commit(t *cluster.Task) string {
	g, text := j.guest(t)
	switch {
	case text != "":
		return text
	case g.Conf.Values["lock"] != "snapshot":
		return "missing snapshot lock"
	}
	sn := g.Conf.Snapshot(j.name)
	switch {
	case sn == nil:
		return noSnapshot(j.name)
	case sn.State != "prepare":
		return "wrong snapshot state"
	}
	if text := j.write(t); text != "" {
		return text
	}
	sn.State = ""
	delete(g.Conf.Values, "lock")
	g.Conf.Values["parent"] = j.name
	j.effect(t, cluster.SnapshotCreated, g, "")
	return ""
}
