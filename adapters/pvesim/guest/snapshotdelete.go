package guest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// delete writes "lock: snapshot-delete" and "snapstate: delete", removes memory and volumes one by one, each also from
// the section, and then section and lock. If the worker dies before that, lock and state stay and even force doesn't
// help.
func (j *snapshotJob) delete() []cluster.Stage {
	st := []cluster.Stage{j.s.tasks.StartStage()}
	if !j.force {
		st = append(st, j.migrationLock(func(string) string { return "Failed to obtain guest migration lock - replication running?" }))
	}
	if j.kind == cluster.QEMU {
		st = append(st, j.locked(cluster.StageCheck, j.checkDelete)...) // looks for a TPM's state
	} else {
		st = append(st, cluster.Instant(cluster.StageCheck, 0, j.checkDelete))
	}
	st = append(st, j.locked(cluster.StageMark, j.markDelete)...)
	return append(st, j.locked(cluster.StagePrepare, j.prepareDelete)...)
}

func (j *snapshotJob) checkDelete(t *cluster.Task) string {
	_, _, text := j.section(t)
	return text
}

func (j *snapshotJob) markDelete(t *cluster.Task) string {
	g, text := j.guest(t)
	if text != "" {
		return text
	}
	if text := g.Locked(); text != "" {
		return text
	}
	if text := j.write(t); text != "" {
		return text
	}
	g.Conf.Values["lock"] = "snapshot-delete"
	j.s.keepRegistered(g)
	return ""
}

// marked returns the section and checks the lock.
func (j *snapshotJob) marked(t *cluster.Task) (*Guest, *cluster.Snapshot, string) {
	g, text := j.guest(t)
	if text == "" && g.Conf.Values["lock"] != "snapshot-delete" {
		text = "encountered invalid lock, expected 'snapshot-delete'"
	}
	if text != "" {
		return nil, nil, text
	}
	return j.section(t)
}

func (j *snapshotJob) prepareDelete(t *cluster.Task) string {
	g, sn, text := j.marked(t)
	switch {
	case text != "":
		return text
	case g.Conf.Values["template"] == "1":
		return "you can't delete a snapshot if vm is a template" // the guest stays locked
	}

	if text := j.write(t); text != "" {
		return text
	}
	sn.State = "delete"

	// Plan from the present section, which the steps shorten.
	var plan []cluster.Stage
	if sn.VMState != "" {
		volid := sn.VMState
		free := func(t *cluster.Task) string { return j.freeMemory(t, volid) }
		plan = append(plan, cluster.Instant(cluster.StageMemory, j.s.cluster.Pace.Volume, free))
		if !j.force {
			removeState := func(t *cluster.Task) string { return j.removeKey(t, "vmstate") }
			plan = append(plan, j.locked(cluster.StageRecord+"memory", removeState)...)
		}
	}

	for i, d := range cluster.Drives(sn.Values) {
		plan = append(plan, cluster.Stage{
			Name: cluster.StageVolume + strconv.Itoa(i), Takes: j.s.cluster.Pace.Volume, SurvivesInterrupt: j.force,
			Do: func(t *cluster.Task) string { return j.deleteVolumeSnapshot(t, d) },
		})
		if !j.force {
			removeDrive := func(t *cluster.Task) string { return j.removeKey(t, d.Key) }
			plan = append(plan, j.locked(cluster.StageRecord+strconv.Itoa(i), removeDrive)...)
		}
	}

	covered := cluster.Drives(sn.Values)
	finish := j.locked(cluster.StageFinish, func(t *cluster.Task) string { return j.finishDelete(t, covered) })
	t.Prepend(slices.Concat(plan, finish, []cluster.Stage{cluster.EndStage()})...)
	return ""
}

// ignoreIfForced only logs a failure if force is set.
func (j *snapshotJob) ignoreIfForced(t *cluster.Task, failure string) string {
	if failure != "" && j.force {
		t.Print(failure)
		return ""
	}
	return failure
}

func (j *snapshotJob) freeMemory(t *cluster.Task, volid string) string {
	g, text := j.guest(t)
	if text != "" {
		return text
	}
	if text := j.s.storages.Usable(storage.StorageOf(volid), t.Node); text != "" {
		return j.ignoreIfForced(t, text)
	}
	if st, v := j.s.storages.Volume(t.Node, volid); v != nil {
		if text := st.Remove(t, v); text != "" {
			return j.ignoreIfForced(t, text)
		}
		j.effect(t, cluster.VolumeFreed, g, volid)
		j.s.storages.WipeFreed(t, st, storage.NameOf(volid))
	}
	return ""
}

func (j *snapshotJob) deleteVolumeSnapshot(t *cluster.Task, d cluster.Drive) string {
	if t.Interrupted {
		t.Interrupted = false
		return j.ignoreIfForced(t, "received interrupt")
	}
	g, text := j.guest(t)
	if text != "" {
		return text
	}
	st, v := j.s.storages.Volume(t.Node, d.VolID)
	switch unusable := j.s.storages.Usable(storage.StorageOf(d.VolID), t.Node); {
	case unusable != "":
		return j.ignoreIfForced(t, unusable)
	case v == nil || !slices.Contains(v.Snapshots, j.name):
		return j.ignoreIfForced(t, st.NoSnapshotToDelete(t, d.VolID, j.name))
	}
	if text := st.Held(v, j.name); text != "" {
		return j.ignoreIfForced(t, text)
	}
	v.DropSnapshot(j.name)
	j.effect(t, cluster.VolumeSnapshotDeleted, g, d.VolID)
	return ""
}

// removeKey removes a key from the section, so that the config shows the progress.
func (j *snapshotJob) removeKey(t *cluster.Task, key string) string {
	_, sn, text := j.marked(t)
	if text == "" {
		text = j.write(t)
	}
	if text != "" {
		return text
	}
	if key == "vmstate" {
		sn.VMState = ""
		return ""
	}
	sn.Values = maps.Clone(sn.Values)
	delete(sn.Values, key)
	return ""
}

func (j *snapshotJob) finishDelete(t *cluster.Task, covered []cluster.Drive) string {
	g, _, text := j.marked(t)
	if text == "" {
		text = j.write(t)
	}
	if text != "" {
		return text
	}
	g.Conf.DropSnapshot(j.name)
	delete(g.Conf.Values, "lock")
	for _, d := range covered {
		g.Conf.AddUnused(d.VolID)
	}
	j.effect(t, cluster.SnapshotDeleted, g, "")
	return ""
}
