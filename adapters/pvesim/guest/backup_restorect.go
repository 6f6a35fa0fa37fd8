package guest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// restoreCT is POST of a container with restore=1.
// (pve-container: PVE::API2::LXC#create_vm)
func restoreCT(c *backupCall) {
	r := c.restoring(cluster.LXC, c.Params["ostemplate"])
	r.store = cmp.Or(r.store, "local")
	if !c.Node.Quorate {
		c.Fail("cluster not ready - no quorum?")
		return
	}

	over := r.overwrites && c.On("force")
	ref, taken := c.Node.Exists(r.vmid)
	switch g := r.guest(c.Node); {
	case taken && !over:
		c.Fail(ref.Kind.Word() + " " + strconv.Itoa(r.vmid) + " already exists on node '" + ref.Node + "'")
		return
	case over && g.Running:
		c.Fail("can't overwrite running container")
		return
	case over && g.Conf.Values["protection"] == "1":
		c.Fail("unable to restore CT " + strconv.Itoa(r.vmid) + " - protection mode enabled")
		return
	}

	for _, check := range []func() string{
		func() string { return c.s.guests.MayCreate(c.Call, over) },
		r.refuseOverrides,
		r.refuseArchive,
	} {
		if text := check(); text != "" {
			c.FailTyped(text)
			return
		}
	}
	if !r.checkStores(c) {
		return
	}

	r.lockGuest(c.On("force"), func() {
		c.s.tasks.Fork(c.Call, "vzrestore", strconv.Itoa(r.vmid), r.begin(r.unwindCT), lockStage(cluster.LXC, r.vmid),
			cluster.Instant(cluster.StageCheck, 0, r.checkCT), cluster.Instant(cluster.StageHeader, 0, r.readCT))
	})
}

// checkStores checks the storages of the requested disks, or the one storage for all disks.
func (r *restore) checkStores(c *backupCall) bool {
	var stores []string
	for _, k := range slices.SortedFunc(maps.Keys(r.given), cluster.ByDriveOrder) {
		if !cluster.DriveKey.MatchString(k) {
			continue
		}
		store, _, ok := storage.ParseAllocation(cluster.LXC, r.given[k])
		switch {
		case !ok && cluster.IsInteger(strings.Replace(r.given[k], ".", "", 1)):
			store, r.given[k] = r.store, r.store+":"+r.given[k]
		case !ok:
			store = storage.StorageOf(r.given[k])
		}
		stores = append(stores, store)
	}

	if r.given["rootfs"] == "" {
		if len(stores) > 0 {
			c.Fail("mount points configured, but 'rootfs' not set - aborting")
			return false
		}
		stores = append(stores, r.store)
	}

	for _, id := range stores {
		if text := r.s.storages.Usable(id, c.Node); text != "" {
			c.Fail(text)
			return false
		}
		if !r.s.storages.Stores[id].Allows("rootdir") {
			c.FailParam("storage", "storage '"+id+"' does not support container directories")
			return false
		}
		if text := c.Rights().All("/storage/"+id, "Datastore.AllocateSpace"); text != "" {
			c.Forbid(text)
			return false
		}
	}
	return true
}

func (r *restore) checkCT(t *cluster.Task) string {
	g := r.guest(t.Node)
	switch {
	case g == nil:
		return noConfig(cluster.LXC, t.Node.Name, r.vmid)
	case g.Conf.Values["protection"] == "1" && r.s.cluster.Version.Since93():
		return "protection mode enabled"
	case g.Running:
		return "can't overwrite running container"
	}
	return ""
}

// readCT reads the archive's config and plans the other stages. Until then, only the lock of an existing container
// has changed.
func (r *restore) readCT(t *cluster.Task) string {
	t.Print("recovering backed-up configuration from '" + r.archive + "'")
	a, failure := r.read(t.Node)
	switch {
	case failure != "":
		return failure
	case a == nil || a.Kind != cluster.LXC:
		for _, line := range []string{
			"tar: This does not look like a tar archive", "zstd: /*stdin*\\: unsupported format ",
			"tar: Child returned status 1", "tar: Error is not recoverable: exiting now",
		} {
			t.Print(line)
		}
		return "ERROR: archive contains no configuration file"
	}

	r.header = *a
	if failure := r.checkIdentity(t); failure != "" {
		return failure
	}

	g := r.guest(t.Node)
	rights := &cluster.Rights{Config: t.Node.Users(), ID: t.User}
	privileged := r.header.Config["unprivileged"] != "1"
	if r.given["unprivileged"] != "" {
		privileged = r.given["unprivileged"] != "1"
	}
	if privileged && (!r.overwrites || g.Conf.Values["unprivileged"] == "1") {
		if text := forbidden(rights, "/", "Sys.Modify"); text != "" {
			return text
		}
	}

	if failure := cmp.Or(r.refuseSettings(t), r.planDisksOfCT()); failure != "" {
		return failure
	}
	r.plan(t, g)
	return ""
}

func (r *restore) planDisksOfCT() string {
	from, named := r.header.Config, r.given["rootfs"] != ""
	if named {
		from = r.given
	}

	for _, k := range slices.SortedFunc(maps.Keys(from), cluster.ByDriveOrder) {
		drive := from[k]
		if !cluster.DriveKey.MatchString(k) || strings.HasPrefix(drive, "/") {
			continue
		}

		sl := targetDisk{key: k, store: r.store, drive: drive, size: cluster.ParseSize(cluster.Option(drive, "size"))}
		if named {
			store, size, ok := storage.ParseAllocation(cluster.LXC, drive)
			if !ok {
				return "unable to parse volume ID '" + drive + "'"
			}
			sl.store, sl.size = store, size
		}
		if sl.size == 0 {
			return "unable to detect disk size - please specify " + k + " (size)"
		}
		r.disks = append(r.disks, sl)
	}

	if len(r.disks) == 0 || r.disks[0].key != "rootfs" {
		return "rootfs configuration could not be recovered, please check and specify manually!"
	}
	return ""
}

// plan creates the new disks, frees the old ones, replaces the config and unpacks the data.
func (r *restore) plan(t *cluster.Task, g *Guest) {
	var plan []cluster.Stage
	for i := range r.disks {
		sl := &r.disks[i]
		plan = append(plan, cluster.Instant(cluster.StageAllocate+strconv.Itoa(i), r.s.cluster.Pace.Volume, func(t *cluster.Task) string {
			t.Unwind = func(text string) string { return r.unwindLate(t, text) }
			if failure := r.allocate(t.Node, sl); failure != "" {
				return failure
			}
			if st := r.s.storages.Stores[sl.store]; st.FileBased() {
				t.Print(formatting(st.FilePath(sl.volid), "raw", sl.size))
			}
			return ""
		}))
	}

	if r.overwrites {
		for i, volid := range g.Disks() {
			plan = append(plan, cluster.Instant(cluster.StageFree+strconv.Itoa(i), r.s.cluster.Pace.Volume, func(t *cluster.Task) string {
				old := *g
				if r.lost {
					old = r.old
				}
				record := func(*storage.Volume) { r.s.guests.RecordEffect(t, cluster.VolumeFreed, &old, volid) }
				failure := r.s.storages.FreeVolume(t, volid, record)
				if failure == "" {
					return ""
				}

				r.undeleted = append(r.undeleted, "volume '"+volid+"'")
				return r.s.guests.reportContainerVolume(t, volid, failure)
			}))
		}
		plan = append(plan, cluster.Instant(cluster.StageStub, 0, r.stubCT))
	}

	t.Prepend(append(plan, cluster.Instant(cluster.StageExtract, r.s.cluster.Pace.Volume*4, r.extractCT),
		cluster.Instant(cluster.StageConfig, 0, r.configCT), cluster.EndStage())...)
}

func (r *restore) stubCT(t *cluster.Task) string {
	g := r.guest(t.Node)
	switch {
	case g == nil:
		return noConfig(cluster.LXC, t.Node.Name, r.vmid)
	case !t.Node.Quorate:
		return unwritable(t.Node, cluster.LXC, r.vmid, t.PID)
	}
	r.overwritten(t, g)
	r.s.guests.ReplaceConfig(g, cluster.GuestConfig{Values: map[string]string{"lock": "create"}})
	return ""
}

func (r *restore) extractCT(t *cluster.Task) string {
	var size int64
	for i := range r.disks {
		size += r.disks[i].size
	}
	t.Print("restoring '" + r.archive + "' now..")
	t.Print("extracting archive '" + r.s.storages.Stores[storage.StorageOf(r.archive)].FilePath(r.archive) + "'")
	if r.exceedsDefaultIDMap(t) {
		return "command 'lxc-usernsexec -m u:0:100000:65536 -m g:0:100000:65536 -- tar xpf -' failed: exit code 2"
	}
	t.Print(fmt.Sprintf("Total bytes read: %d (%dMiB, 300MiB/s)", size, size>>20))
	return ""
}

func (r *restore) configCT(t *cluster.Task) string {
	t.Print("merging backed-up and given configuration..")
	values := r.restoredConfig()
	maps.DeleteFunc(values, func(k, v string) bool { return cluster.DriveKey.MatchString(k) && !strings.HasPrefix(v, "/") })
	r.dropSettings(t, values)
	for _, sl := range r.disks {
		values[sl.key] = sl.volid + ",size=" + cluster.FormatSize(sl.size)
		for part := range strings.SplitSeq(sl.drive, ",") {
			if k, _, ok := strings.Cut(part, "="); ok && k != "size" && k != "volume" {
				values[sl.key] += "," + part
			}
		}
	}
	if values["unprivileged"] == "0" {
		delete(values, "unprivileged")
	}
	if failure := r.finish(t, values); failure != "" {
		return failure
	}
	t.Unwind = nil
	r.autostart(t)
	return ""
}

// unwindCT handles a failure before the first new disk: it unlocks an existing container, or removes the new config.
func (r *restore) unwindCT(t *cluster.Task, text string) string {
	g := r.guest(t.Node)
	waited := strings.HasPrefix(text, "can't lock file")
	switch {
	case g == nil || !t.Node.Quorate:
	case r.overwrites:
		if g.Conf.Values["lock"] == "create" {
			delete(g.Conf.Values, "lock")
			r.s.guests.NoteStatus(g)
		}
	case !waited:
		r.s.guests.Remove(g)
	}
	if waited {
		return text
	}
	return r.failure(text)
}

// unwindLate handles a failure after the first new disk. Before 9.3, that always removes the container. Since then, the old config
// stays until the stub has replaced it, even if its volumes are gone. The stub stays if an old volume couldn't be deleted.
func (r *restore) unwindLate(t *cluster.Task, text string) string {
	switch {
	case !r.s.cluster.Version.Since93():
		return r.removeGuest(t, text)
	case r.overwrites && !r.lost && isLockTimeout(text): // the attempt to unlock it has failed, and its error hides the first one
		r.discard(t)
		return text
	case r.overwrites && !r.lost:
		r.discard(t)
		return r.unwindCT(t, text)
	case len(r.undeleted) > 0:
		r.discard(t)
		t.Warn(fmt.Sprintf("keeping CT %d locked, the cleanup left behind %s", r.vmid, strings.Join(r.undeleted, ", ")))
		return r.failure(text)
	}
	return r.removeGuest(t, text)
}

func isLockTimeout(text string) bool {
	return strings.HasPrefix(text, "can't lock file '/run/lock/lxc/")
}

// removeGuest removes the new disks and the config. Old disks that still exist no longer belong to a container.
func (r *restore) removeGuest(t *cluster.Task, text string) string {
	r.discard(t)
	if g := r.guest(t.Node); g != nil && t.Node.Quorate {
		if !r.lost {
			g.KeepIdentity()
		}
		r.s.guests.Remove(g)
		if r.overwrites {
			r.s.guests.RecordEffect(t, cluster.GuestDestroyed, g, "")
		}
	}
	return r.failure(text)
}
