package guest

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// restore replaces a guest with the one in an archive, or creates it.
type restore struct {
	s       *Backups
	c       *backupCall
	kind    cluster.GuestKind
	vmid    int
	archive string // volume id
	store   string // where to put disks; empty: where they were
	pool    string
	unique  bool
	startIt bool
	live    bool
	given   map[string]string // config keys of the request

	allowMismatch bool
	formerUID     string // of the guest before the restore locked it
	adopts        bool   // the guest may get the backup's uid

	overwrites bool // a guest of this kind was on the node when the request came
	header     storage.Archive
	disks      []targetDisk
	made       []string // volumes made so far
	undeleted  []string // describes the old volumes that a container's restore couldn't delete
	old        Guest    // the previous guest, once lost is set
	lost       bool
}

// targetDisk is one disk to make.
type targetDisk struct {
	key, store, format string
	size               int64
	drive              string // its config text in the archive
	volid              string // once it is made
}

// Timeouts of a restore for the guest's lock and the archive's header.
const (
	createLockTimeout  = 5 * time.Second
	restoreLockTimeout = time.Second
	headerTimeout      = 60 * time.Second
)

func (c *backupCall) restoring(kind cluster.GuestKind, archive string) *restore {
	given := maps.Clone(c.Params)
	for _, k := range restoreOptions {
		delete(given, k)
	}
	return &restore{
		s: c.s, c: c, kind: kind, vmid: c.VMID(), archive: archive, store: c.Params["storage"], pool: c.Params["pool"],
		unique: c.On("unique"), startIt: c.On("start"), live: c.On("live-restore"),
		given: given, overwrites: c.s.guests.GuestOn(c.Node, kind, c.VMID()) != nil,
		allowMismatch: c.On("allow-identity-mismatch"),
	}
}

func (r *restore) failure(text string) string {
	return "unable to restore " + r.kind.Word() + " " + strconv.Itoa(r.vmid) + " - " + text
}

// refuseOverrides returns why the caller may not replace settings of the archive, or "". The rights for disks are checked with
// their storages.
// (qemu-server: PVE::API2::Qemu#check_vm_modify_config_perm, pve-container: PVE::LXC#check_ct_modify_config_perm)
func (r *restore) refuseOverrides() string {
	for _, k := range slices.Sorted(maps.Keys(r.given)) {
		if k == "unprivileged" || cluster.DriveKey.MatchString(k) {
			continue
		}
		allowedByPool := r.pool != "" && r.c.Rights().All("/pool/"+r.pool, privFor(k)) == ""
		if text := r.c.Rights().All("/vms/"+strconv.Itoa(r.vmid), privFor(k)); text != "" && !allowedByPool {
			return text
		}
	}
	return ""
}

// refuseArchive returns why the caller may not read the archive, or "". The archive needn't exist.
func (r *restore) refuseArchive() string {
	name, failure := r.s.storages.VolumeNamed(r.archive)
	switch {
	case failure != "":
		return failure
	case name.Content != "backup":
		return "unable to use volume " + r.archive + " - content type needs to be 'backup'"
	}
	return r.c.s.storages.RefuseVolume(r.c.Call, r.archive, name, r.vmid)
}

// lockGuest writes "lock: create" into the guest's config, or creates a config with only that line, before it calls
// then to fork the worker. This already changes the digest of an existing guest.
// (pve-guest-common: PVE::AbstractConfig#create_and_lock_config)
func (r *restore) lockGuest(force bool, then func()) {
	r.c.ReportAdmission()
	r.s.api.Intercept(r.c.Call, cluster.PointLock, func() {
		if !r.c.NodeWentDown() {
			r.writeLock(force, then)
		}
	})
}

func (r *restore) writeLock(force bool, then func()) {
	s, n := r.s, r.c.Node
	l := s.cluster.Locks.At(ConfigLock(n, r.kind, r.vmid))
	l.Acquire(createLockTimeout, func(got bool) {
		if !got {
			r.c.Fail(r.failure("can't lock file '" + flockPath(r.kind, r.vmid) + "' - got timeout"))
			return
		}
		failure := r.lockConfig(force)
		l.Release()
		if failure != "" {
			r.c.Fail(r.failure(failure))
			return
		}
		then()
	})
}

func (r *restore) lockConfig(force bool) string {
	s, n := r.s, r.c.Node
	if ref, taken := n.Exists(r.vmid); taken && !force {
		return ref.Kind.Word() + " " + strconv.Itoa(r.vmid) + " already exists on node '" + ref.Node + "'"
	}
	if failure := s.guests.refuseToRecord(n, r.vmid); failure != "" {
		return failure
	}

	g := s.guests.GuestOn(n, r.kind, r.vmid)
	switch {
	case g == nil && s.guests.Guests[r.vmid] != nil:
		return "close (rename) atomic file '/etc/pve/" + r.kind.File(n.Name, r.vmid) + "' failed: File exists"
	case g == nil && s.cluster.RefuseVMID(r.vmid) != "":
		return s.cluster.RefuseVMID(r.vmid)
	case g == nil:
		s.guests.Insert(n, r.kind, r.vmid, map[string]string{"lock": "create"})
		return ""
	case g.Locked() != "":
		return g.Locked()
	}
	r.formerUID, _ = g.Registration()
	s.cluster.RecordUsedVMID(r.vmid)
	g.Conf.Values["lock"] = "create"
	s.guests.NoteWrite(g)
	return ""
}

// begin is the first stage. Later failures call unwind.
func (r *restore) begin(unwind func(t *cluster.Task, text string) string) cluster.Stage {
	return cluster.Instant(cluster.StageStart, r.s.cluster.Pace.Start, func(t *cluster.Task) string {
		t.Unwind = func(text string) string { return unwind(t, text) }
		return ""
	})
}

func (r *restore) guest(n *cluster.Node) *Guest { return r.s.guests.GuestOn(n, r.kind, r.vmid) }

// read reads the archive's config.
func (r *restore) read(n *cluster.Node) (a *storage.Archive, failure string) {
	_, v := r.s.storages.Volume(n, r.archive)
	if v == nil {
		return nil, "volume '" + r.archive + "' does not exist"
	}
	return v.Archive, ""
}

// overwritten records once that the previous guest is lost. Later effects belong to a new instance.
func (r *restore) overwritten(t *cluster.Task, g *Guest) {
	if r.lost {
		return
	}
	r.lost = true
	if !r.overwrites {
		return
	}
	g.KeepIdentity()
	r.old = *g
	r.s.guests.RecordEffect(t, cluster.GuestOverwritten, &r.old, "")
	r.s.guests.BecomeAnother(g)
}

// allocate creates one disk.
func (r *restore) allocate(n *cluster.Node, sl *targetDisk) string {
	if text := r.s.storages.Usable(sl.store, n); text != "" {
		return text
	}
	st := r.s.storages.Stores[sl.store]
	if st.Type == "iscsi" || st.Type == "iscsidirect" {
		return "can't allocate space in iscsi storage"
	}

	format := st.ResolveFormat(sl.format)
	if isCloudInit(sl.drive) {
		return r.allocateCloudInit(n, sl, format)
	}

	sl.volid = r.s.storages.Allocate(st, n, r.kind, r.vmid, format, sl.size)
	r.made = append(r.made, sl.volid)
	return ""
}

// discard frees the new disks.
func (r *restore) discard(t *cluster.Task) {
	for _, volid := range r.made {
		_, v := r.s.storages.Volume(t.Node, volid)
		switch failure := r.s.cluster.Faults.Stuck(volid); {
		case v == nil:
		case failure != "":
			t.Print("unable to cleanup '" + volid + "' - " + failure)
		default:
			v.Drop()
			if r.kind == cluster.QEMU {
				t.Print("temporary volume '" + volid + "' successfully removed")
			}
		}
	}
}

// finish writes the restored config.
func (r *restore) finish(t *cluster.Task, values map[string]string) string {
	g := r.guest(t.Node)
	switch {
	case g == nil:
		return noConfig(r.kind, t.Node.Name, r.vmid)
	case !t.Node.Quorate:
		return unwritable(t.Node, r.kind, r.vmid, t.PID)
	}
	r.overwritten(t, g) // for a config that only had a lock
	g.Running = false
	r.s.guests.ReplaceConfig(g, cluster.GuestConfig{Values: values})
	r.adoptIdentity(t, g)
	r.s.guests.RecordEffect(t, cluster.GuestRestored, g, "")
	if r.pool != "" {
		r.s.cluster.Users.SetPool(r.vmid, r.pool)
	}
	return ""
}

func (r *restore) autostart(t *cluster.Task) {
	if r.c.On("ha-managed") {
		defer r.s.guests.manageByHA(r.vmid, r.startIt)
	}
	if !r.startIt {
		return
	}
	if r.kind == cluster.QEMU {
		t.Print("Execute autostart")
	}
	r.s.guests.startAfterTask(t, r.kind, r.vmid)
}

// restoredConfig returns the config of the archive, overridden by the keys of the request.
func (r *restore) restoredConfig() map[string]string {
	values := map[string]string{}
	for k, v := range r.header.Config {
		if k != "lock" && k != "parent" && !cluster.UnusedKey.MatchString(k) {
			values[k] = v
		}
	}
	for k, v := range r.given {
		if k == "tags" {
			v = strings.Join(cluster.SplitList(v), ";")
		}
		values[k] = v
	}
	if r.unique {
		for k, v := range values {
			if strings.HasPrefix(k, "net") {
				values[k] = macPattern.ReplaceAllString(v, r.s.cluster.Random.MAC())
			}
		}
	}
	return values
}
