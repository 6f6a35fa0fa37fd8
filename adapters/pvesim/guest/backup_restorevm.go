package guest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// restoreVM is POST of a VM with an archive.
// (qemu-server: PVE::API2::Qemu#create_vm, PVE::QemuServer#restore_vma_archive)
func restoreVM(c *backupCall) {
	r := c.restoring(cluster.QEMU, c.Params["archive"])
	if !c.Node.Quorate {
		c.Fail("cluster not ready - no quorum?")
		return
	}

	for _, check := range []func() string{
		func() string {
			if r.store == "" {
				return ""
			}
			return c.Rights().All("/storage/"+r.store, "Datastore.AllocateSpace")
		},
		func() string { return c.s.guests.MayCreate(c.Call, c.On("force") && r.overwrites) },
		func() string {
			allowedByPool := r.pool != "" && r.c.Rights().All("/pool/"+r.pool, "VM.PowerMgmt") == ""
			if !r.startIt || allowedByPool {
				return ""
			}
			return c.Rights().All("/vms/"+strconv.Itoa(r.vmid), "VM.PowerMgmt")
		},
		r.refuseOverrides,
	} {
		if text := check(); text != "" {
			c.FailTyped(text)
			return
		}
	}

	for _, k := range slices.Sorted(maps.Keys(r.given)) {
		if cluster.DriveKey.MatchString(k) {
			c.FailParam(k, "option conflicts with option 'archive'")
			return
		}
	}

	if text := r.refuseArchive(); text != "" {
		c.FailTyped(text)
		return
	}
	if failure := r.findFile(c.Node); failure != "" {
		c.Fail(failure)
		return
	}

	r.lockGuest(c.On("force"), func() {
		c.s.tasks.Fork(c.Call, "qmrestore", strconv.Itoa(r.vmid), r.begin(r.unwindVM), cluster.Instant(cluster.StageCheck, 0, r.checkVM),
			cluster.Stage{Name: cluster.StageLock, Wait: func(t *cluster.Task, resume func(string)) {
				timedOut := cluster.LockFailure(flockPath(cluster.QEMU, r.vmid))
				t.TakeLock(ConfigLock(t.Node, cluster.QEMU, r.vmid), restoreLockTimeout, timedOut, resume)
			}}, cluster.Stage{Name: cluster.StageHeader, Wait: r.readVM})
	})
}

// findFile returns why an archive's file can't be found, or "". Only the task looks for a backup on a backup server.
// (pve-storage: PVE::Storage#abs_filesystem_path)
func (r *restore) findFile(n *cluster.Node) string {
	store := storage.StorageOf(r.archive)
	if r.s.storages.Stores[store].Type == "pbs" {
		return ""
	}

	_, missing := r.read(n)
	return cmp.Or(r.s.storages.Usable(store, n), missing)
}

// checkVM runs without the lock.
func (r *restore) checkVM(t *cluster.Task) string {
	g := r.guest(t.Node)
	switch {
	case g == nil:
		return noConfig(cluster.QEMU, t.Node.Name, r.vmid)
	case g.Conf.Values["protection"] == "1":
		return r.failure("- protection mode enabled")
	case g.Running:
		return r.failure("vm is running")
	}
	return ""
}

// readVM reads the header and plans the other stages. For an invalid archive, the tool waits a minute for the header.
func (r *restore) readVM(t *cluster.Task, resume func(string)) {
	a, failure := r.read(t.Node)
	if failure != "" {
		resume(failure)
		return
	}
	st := r.s.storages.Stores[storage.StorageOf(r.archive)]
	if r.live && st.Type != "pbs" {
		resume("live-restore is only compatible with backup images from a Proxmox Backup Server")
		return
	}

	tmp := "/var/tmp/vzdumptmp" + strconv.Itoa(t.PID)
	command := "vma extract -v -r " + tmp + ".fifo " + st.FilePath(r.archive) + " " + tmp
	t.Print("restore vma archive: " + command)
	if a == nil || a.Kind != cluster.QEMU {
		r.s.cluster.Clock.After(headerTimeout, func() {
			resume("command 'set -o pipefail && " + command + "' failed: got timeout reading VMA header - corrupted?")
		})
		return
	}

	r.header = *a
	if failure := r.checkIdentity(t); failure != "" {
		resume(failure)
		return
	}
	if failure := cmp.Or(r.refuseSettings(t), r.planDisksOfVM(t)); failure != "" {
		resume(failure)
		return
	}

	plan := []cluster.Stage{cluster.Instant(cluster.StageStub, 0, func(t *cluster.Task) string { return r.stubVM(t, st.Type == "pbs") })}
	t.Prepend(append(plan, cluster.Instant(cluster.StageExtract, r.s.cluster.Pace.Volume*4, r.extractVM),
		cluster.Instant(cluster.StageConfig, 0, r.configVM), cluster.EndStage())...)
	resume("")
}

// planDisksOfVM selects the storage of each disk, before anything changes.
func (r *restore) planDisksOfVM(t *cluster.Task) string {
	rights := &cluster.Rights{Config: t.Node.Users(), ID: t.User}
	for _, k := range slices.SortedFunc(maps.Keys(r.header.Config), cluster.ByDriveOrder) {
		drive := r.header.Config[k]
		volid, _, _ := strings.Cut(drive, ",")
		inArchive := cluster.Option(drive, "backup") != "0" && strings.Contains(volid, ":")
		if !isDiskOrCloudInit(k, drive) || !inArchive {
			continue
		}

		sl := targetDisk{key: k, store: storage.StorageOf(volid), drive: drive, size: cluster.ParseSize(cluster.Option(drive, "size"))}
		if _, ext, ok := strings.Cut(volid[strings.LastIndex(volid, "/")+1:], "."); ok {
			sl.format = ext
		}
		if isCloudInit(drive) && r.s.storages.Stores[sl.store] == nil {
			sl.format = "raw" // only its storage can tell the format (qemu-server: PVE::QemuServer#parse_backup_hints)
		}
		if r.store != "" {
			sl.store = r.store
		}

		st := r.s.storages.Stores[sl.store]
		switch {
		case st == nil:
			return "storage '" + sl.store + "' does not exist"
		case !st.Allows("images"):
			return "Content type 'images' is not available on storage '" + sl.store + "'"
		}
		if t.User != cluster.RootUser {
			if text := rights.All("/storage/"+sl.store, "Datastore.AllocateSpace"); text != "" {
				return text
			}
		}
		r.disks = append(r.disks, sl)
	}
	return ""
}

// stubVM is the point of no return. It overwrites the config and frees the old disks for which the backup has a disk at
// the same key. The others become unused disks.
func (r *restore) stubVM(t *cluster.Task, locked bool) string {
	g := r.guest(t.Node)
	switch {
	case g == nil:
		return noConfig(cluster.QEMU, t.Node.Name, r.vmid)
	case !t.Node.Quorate:
		return unwritable(t.Node, cluster.QEMU, r.vmid, t.PID)
	}

	doomed, cleanupFailure := r.replacedVolumes(t.Node, g.Conf)

	if r.overwrites {
		r.overwritten(t, g)
	}
	r.s.guests.ReplaceConfig(g, cluster.GuestConfig{Values: map[string]string{"memory": "128"}}) // a new guest loses its lock, too
	if locked {
		g.Conf.Values["lock"] = "create"
	}

	var plan []cluster.Stage
	for i, volid := range doomed {
		plan = append(plan, cluster.Instant(cluster.StageFree+strconv.Itoa(i), r.s.cluster.Pace.Volume, func(t *cluster.Task) string {
			record := func(*storage.Volume) { r.s.guests.RecordEffect(t, cluster.VolumeFreed, &r.old, volid) }
			if failure := r.s.storages.FreeVolume(t, volid, record); failure != "" {
				t.Print(failure)
			}
			return ""
		}))
	}
	if cleanupFailure != "" {
		plan = append(plan, cluster.Instant(cluster.StageFree+strconv.Itoa(len(doomed)), 0, func(*cluster.Task) string { return cleanupFailure }))
	}

	for i := range r.disks {
		sl := &r.disks[i]
		plan = append(plan, cluster.Instant(cluster.StageAllocate+strconv.Itoa(i), r.s.cluster.Pace.Volume, func(t *cluster.Task) string {
			if failure := r.allocate(t.Node, sl); failure != "" {
				return failure
			}
			t.Print("new volume ID is '" + sl.volid + "'")
			return ""
		}))
	}

	t.Prepend(plan...)
	return ""
}

// replacedVolumes returns the old volumes that a restore frees. The clean-up fails at the first drive whose storage was removed.
// (qemu-server: PVE::QemuServer#restore_cleanup_oldconf)
func (r *restore) replacedVolumes(n *cluster.Node, before cluster.GuestConfig) (volids []string, failure string) {
	for _, k := range slices.SortedFunc(maps.Keys(before.Values), cluster.ByDriveOrder) {
		volid, _, _ := strings.Cut(before.Values[k], ",")
		onStorage := strings.Contains(volid, ":") && !strings.HasPrefix(volid, "/")
		if !isDiskOrCloudInit(k, before.Values[k]) || !onStorage {
			continue
		}
		if store := storage.StorageOf(volid); r.s.storages.Stores[store] == nil {
			return volids, "storage '" + store + "' does not exist"
		}

		isRestored := slices.ContainsFunc(r.disks, func(sl targetDisk) bool { return sl.key == k })
		if isRestored && r.s.storages.OwnerOf(n, volid) == r.vmid {
			volids = append(volids, volid)
		}
	}

	for i := range before.Snapshots {
		if v := before.Snapshots[i].VMState; v != "" {
			volids = append(volids, v)
		}
	}
	return volids, ""
}

func (r *restore) extractVM(t *cluster.Task) string {
	for i := range r.disks {
		sl := &r.disks[i]
		if isCloudInit(sl.drive) {
			continue // the backup has no data for it
		}
		path := r.s.storages.Stores[sl.store].FilePath(sl.volid)
		t.Print("map 'drive-" + sl.key + "' to '" + path + "' (write zeros = 0)")
	}
	return ""
}

// configVM writes the config of the backup with the new disks and a new generation id.
func (r *restore) configVM(t *cluster.Task) string {
	values := r.restoredConfig()
	for _, sl := range r.disks {
		_, rest, more := strings.Cut(sl.drive, ",")
		values[sl.key] = sl.volid
		if more {
			values[sl.key] += "," + rest
		}
	}
	if id := values["vmgenid"]; id != "" && id != "0" {
		values["vmgenid"] = r.s.cluster.Random.UUID()
	}
	if s := values["smbios1"]; s != "" && r.unique {
		values["smbios1"] = strings.Replace(s, "uuid="+uuidIn(values), "uuid="+r.s.cluster.Random.UUID(), 1)
	}
	r.unused(t, values)
	if failure := r.finish(t, values); failure != "" {
		return failure
	}
	t.Unwind = nil
	r.autostart(t)
	return ""
}

// unused adds the guest's remaining disks to the config. It adds none while any storage for images is offline.
func (r *restore) unused(t *cluster.Task, values map[string]string) {
	n := t.Node
	for _, id := range slices.Sorted(maps.Keys(r.s.storages.Stores)) {
		st := r.s.storages.Stores[id]
		scanned := st.Allows("images") && !st.Disabled && !st.Excludes(n)
		if failure := st.Unreachable(n); scanned && failure != "" {
			t.Print(failure)
			return
		}
	}

	known, next := r.s.guests.DisksIn(n, r.vmid, values), 0
	for _, id := range slices.Sorted(maps.Keys(r.s.storages.Stores)) {
		if r.s.storages.Usable(id, n) != "" {
			continue
		}
		for _, v := range r.s.storages.Stores[id].VolumesOn(n, r.vmid) {
			volid := r.s.storages.Stores[id].VolID(v)
			if v.Content != "images" || slices.Contains(known, volid) {
				continue
			}
			values["unused"+strconv.Itoa(next)] = volid
			next++
		}
	}
}

// unwindVM handles a failure: it removes the new disks and the lock. It can't bring back the previous guest.
func (r *restore) unwindVM(t *cluster.Task, text string) string {
	r.discard(t)
	if g := r.guest(t.Node); g != nil && t.Node.Quorate {
		if g.Conf.Values["lock"] == "create" {
			delete(g.Conf.Values, "lock")
			r.s.guests.NoteStatus(g)
		} else {
			t.Print("no lock found trying to remove 'create'  lock")
		}
	}
	t.Print("error before or during data restore, some or all disks were not completely restored. " +
		"VM " + strconv.Itoa(r.vmid) + " state is NOT cleaned up.")
	if text == "received interrupt" {
		return "interrupted by signal"
	}
	return text
}
