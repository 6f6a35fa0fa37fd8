package guest

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// destroyGuest is DELETE of a guest. Some checks fail in the reply, and the task repeats them under the config's lock.
// (qemu-server: PVE::API2::Qemu#destroy_vm, pve-container: PVE::API2::LXC#destroy_vm)
func destroyGuest(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		s, vmid := c.s, c.VMID()
		if c.refusesOptions("skiplock") {
			return
		}
		d := &destroy{
			s: s, kind: kind, vmid: vmid, purge: c.On("purge"), unreferenced: c.On("destroy-unreferenced-disks"),
			skipLock: c.On("skiplock"), force: c.On("force"),
		}
		if text := d.refuse(c.Node, s.GuestOn(c.Node, kind, vmid)); text != "" {
			c.Fail(text)
			return
		}
		if text := s.recordDestroyed(c.Node, kind, vmid); text != "" {
			c.Fail(text)
			return
		}
		stages := []cluster.Stage{s.tasks.StartStage(), lockStage(kind, vmid), cluster.Instant(cluster.StageCheck, 0, d.check)}
		c.s.tasks.Fork(c.Call, kind.Prefix()+"destroy", strconv.Itoa(vmid), stages...)
	}
}

// destroy is one worker. It destroys the guest that has the VMID when it gets the lock.
type destroy struct {
	s            *Guests
	kind         cluster.GuestKind
	vmid         int
	purge        bool
	unreferenced bool
	skipLock     bool
	force        bool // containers only

	g *Guest // set by check
}

// refuse returns the errors that need no task.
func (d *destroy) refuse(n *cluster.Node, g *Guest) string {
	if g == nil {
		return noConfig(d.kind, n.Name, d.vmid)
	}
	if text := d.protected(g); text != "" {
		return text
	}
	if text := g.Locked(); d.kind == cluster.LXC && text != "" {
		return text
	}
	if id := d.s.replicated(d.vmid); id != "" && !d.purge {
		return "There is a replication job '" + id + "' for guest '" + strconv.Itoa(d.vmid) + "' - Please remove that first."
	}
	if _, managed := d.s.HA[d.vmid]; managed && !d.purge {
		return "unable to remove " + d.kind.Word() + " " + strconv.Itoa(d.vmid) + " - used in HA resources and purge parameter not set."
	}
	if g.Running && !d.force {
		return d.isRunning()
	}
	return ""
}

func (d *destroy) protected(g *Guest) string {
	if g.Conf.Values["protection"] == "1" {
		return "can't remove " + d.kind.Word() + " " + strconv.Itoa(d.vmid) + " - protection mode enabled"
	}
	return ""
}

func (d *destroy) isRunning() string {
	if d.kind == cluster.LXC {
		return "unable to destroy CT " + strconv.Itoa(d.vmid) + " - container is running"
	}
	return "VM " + strconv.Itoa(d.vmid) + " is running - destroy failed"
}

func (d *destroy) forceStop(t *cluster.Task) string {
	if g := d.s.GuestOn(t.Node, cluster.LXC, d.vmid); g != nil && g.Running {
		t.Print("forced to stop CT " + strconv.Itoa(d.vmid) + " before destroying!")
		g.Stop()
		d.s.RecordEffect(t, cluster.GuestStopped, g, "")
	}
	return ""
}

// check plans the later stages, under the lock.
func (d *destroy) check(t *cluster.Task) string {
	g := d.s.GuestOn(t.Node, d.kind, d.vmid)
	if text := d.refuse(t.Node, g); text != "" {
		return text
	}
	if text := g.Locked(); text != "" && g.Conf.Values["lock"] != "suspended" && !d.skipLock {
		return text
	}

	d.g = g
	if d.kind == cluster.QEMU && g.Conf.Values["template"] == "1" {
		for _, volid := range g.Disks() {
			if _, v := d.s.storages.Volume(t.Node, volid); v != nil && v.LinkedClones > 0 {
				return "base volume '" + volid + "' is still in use by linked cloned"
			}
		}
	}

	var plan []cluster.Stage
	if g.Running {
		// The stop comes after all checks (pve-container API2/LXC.pm#destroy_vm), so that a container that was
		// protected meanwhile keeps running.
		plan = append(plan, cluster.Instant("stop", d.s.cluster.Pace.Power, d.forceStop))
	}
	onlyWarns := d.kind == cluster.QEMU || d.s.cluster.Version.Since93()
	for i, volid := range g.Disks() {
		plan = append(plan, cluster.Stage{
			Name: cluster.StageFree + strconv.Itoa(i), Takes: d.s.cluster.Pace.Volume, SurvivesInterrupt: onlyWarns,
			Do: func(t *cluster.Task) string { return d.free(t, volid) },
		})
	}
	if d.unreferenced {
		plan = append(plan, cluster.Instant(cluster.StageStray, 0, d.findStray))
	}

	pause := d.s.cluster.Pace.Cleanup
	plan = append(plan, cluster.Instant(cluster.StageZombie, pause, d.empty))
	plan = append(plan, cluster.Stage{Name: cluster.StageAccess, Takes: pause, Wait: d.dropAccess})
	if d.purge {
		plan = append(plan, cluster.Instant(cluster.StagePurge, pause, d.purgeRefs))
	}
	t.Prepend(append(plan, cluster.Instant(cluster.StageUnlink, pause, d.unlink))...)
	return ""
}

// findStray lists other volumes with the guest's VMID on every storage for its kind of disk. A storage that can't be
// listed ends the task after the config's volumes are gone.
func (d *destroy) findStray(t *cluster.Task) string {
	content := map[cluster.GuestKind]string{cluster.QEMU: "images", cluster.LXC: "rootdir"}[d.kind]
	var plan []cluster.Stage
	for _, id := range slices.Sorted(maps.Keys(d.s.storages.Stores)) {
		st := d.s.storages.Stores[id]
		if st.Disabled || st.Excludes(t.Node) || !st.Allows(content) {
			continue
		}
		if text := st.Unreachable(t.Node); text != "" {
			return text
		}

		var found []string
		for _, v := range st.BackendOn(t.Node).Owned[d.vmid] {
			if v.Content == "images" || v.Content == "rootdir" {
				found = append(found, st.VolID(v))
			}
		}
		slices.Sort(found)

		for _, volid := range found {
			stage := cluster.StageStray + strconv.Itoa(len(plan))
			plan = append(plan, cluster.Instant(stage, d.s.cluster.Pace.Volume, func(t *cluster.Task) string {
				if _, v := d.s.storages.Volume(t.Node, volid); v == nil {
					return "" // it had two names
				}
				if failure := d.remove(t, volid); failure != "" && d.kind == cluster.LXC {
					t.Print(failure)
				} else if failure != "" {
					t.Warn(failure)
				}
				return ""
			}))
		}
	}

	t.Prepend(plan...)
	return ""
}

// free removes a volume. The config is still complete and unlocked, so a task that ends here leaves only missing
// volumes as a trace. Before 9.3, a failure ends a container's task. Otherwise it is a warning.
func (d *destroy) free(t *cluster.Task, volid string) string {
	store, _, _ := strings.Cut(volid, ":")
	if d.s.storages.Stores[store] == nil && !t.Interrupted && d.kind == cluster.QEMU {
		t.Warn("failed to get path and owner of volume '" + volid + "': " + d.s.storages.Usable(store, t.Node))
		return ""
	}
	if st := d.s.storages.Stores[store]; st != nil && !t.Interrupted {
		if key, _ := st.Lock(t.Node); d.s.cluster.Locks.At(key).Held() {
			t.Prepend(d.freeAfterLock(st, volid))
			return ""
		}
	}
	return d.report(t, volid, d.remove(t, volid))
}

// freeAfterLock removes a volume once its busy storage's lock is free. (pve-storage: PVE::Storage#vdisk_free)
func (d *destroy) freeAfterLock(st *storage.Storage, volid string) cluster.Stage {
	return cluster.Stage{Name: "storage-lock", Wait: func(t *cluster.Task, resume func(string)) {
		key, failed := st.Lock(t.Node)
		t.TakeLock(key, cluster.LockTimeout, failed, func(failure string) {
			if failure == "" {
				failure = d.remove(t, volid)
				t.Unlock()
			}
			resume(d.report(t, volid, failure))
		})
	}}
}

// report returns the error with which a volume's failure ends the task, or "" if the task only logs it.
func (d *destroy) report(t *cluster.Task, volid, failure string) string {
	switch {
	case failure == "":
	case d.kind == cluster.LXC:
		return d.s.reportContainerVolume(t, volid, failure)
	default:
		t.Warn("Could not remove disk '" + volid + "', check manually: " + failure)
	}
	return ""
}

// reportContainerVolume handles a container's volume that can't be deleted. Since 9.3, the task goes on with a warning.
// (pve-container: PVE::LXC#destroy_lxc_container)
func (s *Guests) reportContainerVolume(t *cluster.Task, volid, failure string) string {
	if !s.cluster.Version.Since93() {
		return failure
	}
	t.Warn("failed to delete mountpoint volume " + volid + ": " + failure)
	return ""
}

// remove deletes a volume or returns an error.
func (d *destroy) remove(t *cluster.Task, volid string) string {
	store, _, _ := strings.Cut(volid, ":")
	st, v := d.s.storages.Volume(t.Node, volid)
	switch unusable := d.s.storages.Usable(store, t.Node); {
	case t.Interrupted:
		t.Interrupted = false
		return "received interrupt"
	case unusable != "":
		return unusable
	case v == nil:
		t.Print("disk image '" + st.FilePath(volid) + "' does not exist")
		return ""
	case v.LinkedClones > 0:
		return "base volume '" + strings.TrimPrefix(volid, store+":") + "' is still in use by linked clones"
	}
	failure := st.Remove(t, v)
	if failure == "" {
		d.s.RecordEffect(t, cluster.VolumeFreed, d.g, volid)
		d.s.storages.WipeFreed(t, st, storage.NameOf(volid))
	}
	return failure
}

// empty replaces the config by its lock. Without quorum this fails after the volumes are gone, and the config still
// lists them.
func (d *destroy) empty(t *cluster.Task) string {
	if text := unwritable(t.Node, d.kind, d.vmid, t.PID); text != "" {
		return text
	}
	d.g.KeepIdentity()
	d.s.ReplaceConfig(d.g, cluster.GuestConfig{Values: map[string]string{"lock": "destroyed"}})
	d.s.RecordEffect(t, cluster.ConfigEmptied, d.g, "")
	return ""
}

// dropAccess takes the cluster-wide lock of user.cfg. If it can't, the guest stays as "lock: destroyed", which only
// root can clear.
func (d *destroy) dropAccess(t *cluster.Task, resume func(string)) {
	d.s.cluster.WriteUsers(t.Node, func() {
		if t.Alive {
			d.s.cluster.Users.RemoveGuest(d.vmid)
		}
	}, func(lockErr string) {
		if lockErr != "" {
			lockErr = "access permissions cleanup for VM " + strconv.Itoa(d.vmid) + " failed: " + lockErr
		}
		resume(lockErr)
	})
}

func (d *destroy) purgeRefs(t *cluster.Task) string {
	t.Print("purging " + d.kind.Word() + " " + strconv.Itoa(d.vmid) + " from related configurations..")
	d.s.DropReplication(d.vmid)
	d.s.dropFromBackupJobs(d.vmid)
	if _, managed := d.s.HA[d.vmid]; managed {
		d.s.DropHA(d.vmid)
		t.Print("NOTE: removed " + d.kind.Word() + " " + strconv.Itoa(d.vmid) + " from HA resource configuration.")
	}
	return ""
}

func (d *destroy) unlink(t *cluster.Task) string {
	if !t.Node.Quorate {
		return "unable to delete '/etc/pve/" + d.kind.File(t.Node.Name, d.vmid) + "' - Permission denied"
	}
	if d.s.Guests[d.vmid] != d.g {
		return "" // another administrator was faster
	}
	d.s.Remove(d.g)
	d.s.RecordEffect(t, cluster.GuestDestroyed, d.g, "")
	return ""
}
