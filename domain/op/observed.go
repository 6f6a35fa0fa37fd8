package op

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/class"
)

// Observed is the state of a target, from a fresh read of its configuration, and of its node.
type Observed struct {
	// Found reports whether the target exists on the host.
	Found bool `json:"found"`
	// Node is the target's node, to which the request goes.
	Node string    `json:"node,omitempty"`
	Type GuestType `json:"type,omitempty"`
	VMID int       `json:"vmid,omitzero"`

	Name       string   `json:"name,omitempty"`        // name (qemu) or hostname (lxc)
	SMBIOSUUID string   `json:"smbios_uuid,omitempty"` // qemu; lower case
	VMGenID    string   `json:"vmgenid,omitempty"`     // qemu; lower case
	CTime      int64    `json:"ctime,omitzero"`        // creation time of the configuration, UNIX seconds; clones copy it
	MACs       []string `json:"macs,omitempty"`        // upper case, in order of the interfaces
	Volumes    []string `json:"volumes,omitempty"`     // the guest's own volumes, which a destroy removes; sorted
	// UID and RTime identify a guest in Proxmox VE 9.3 and later. The first write to its configuration sets them.
	// RTime is when the guest got its uid in this cluster, in UNIX milliseconds.
	UID   string `json:"uid,omitempty"`
	RTime int64  `json:"rtime,omitzero"`
	// DigestBeforeUID is the Digest that the configuration has without its uid and rtime. Only set if that is the digest
	// with which the guest is compared.
	DigestBeforeUID string `json:"digest_before_uid,omitempty"`
	// Stray lists those Volumes that are not in the configuration. They have the guest's number, and may be
	// left over from an earlier guest. Only set for a destroy that would remove them.
	Stray  []string `json:"stray,omitempty"`
	Digest string   `json:"digest,omitempty"`  // the host's SHA-1 of the configuration file
	WritID string   `json:"writ_id,omitempty"` // marker in the description
	Lock   string   `json:"lock,omitempty"`    // config lock
	// InBin is the beginning of the set_aside by which the guest's notes say that it is in the recycle bin. Never recorded.
	InBin      string `json:"-"`
	Status     string `json:"status,omitempty"` // running or stopped; paused only for classes that distinguish it
	Protection bool   `json:"protection,omitzero"`
	Template   bool   `json:"template,omitzero"`
	HAManaged  bool   `json:"ha_managed,omitzero"`
	// HAState is the state that people have requested of HA, such as "stopped". Only set for a stopped guest that HA manages, and
	// only recorded if the op depends on it.
	HAState string `json:"ha_state,omitzero"`
	// HAIgnored means that the guest has an HA resource that HA ignores. Only set for a destroy, and never recorded.
	HAIgnored bool `json:"-"`
	// Uptime is in seconds.
	Uptime int64 `json:"uptime,omitzero"`
	// PID is the process of a running guest, if the host reports it. The same PID on the same node means the
	// same run. Recorded only if an operation stops a guest that had just started.
	PID int64 `json:"pid,omitzero"`
	// Clones lists other guests' volumes that are linked clones of this guest's volumes.
	Clones []string `json:"clones,omitempty"`
	// Replication lists the guest's replication jobs. Only set for a destroy without purge, which the host
	// rejects if there are any.
	Replication []string `json:"replication,omitempty"`
	// Users lists other guests that use this guest's volumes, such as "qemu/106 scsi1". Only set for an
	// operation that would remove those volumes.
	Users []string `json:"users,omitempty"`
	// Skipped are the guests that might use them too, but couldn't be read. Never recorded.
	Skipped SkippedGuests `json:"-"`
	// NotSeen describes those guests for people. It only names the first few of each node.
	NotSeen []string `json:"not_seen,omitempty"`
	// Unread are the entries of NotSeen that the host refused to show. The others are on offline nodes. Never recorded.
	Unread []string `json:"-"`
	// Stays lists volumes that the host can't remove with the guest, and why: their storage is offline or gone.
	Stays VolumeProblems `json:"stays,omitempty"`
	// Successors lists the guests whose SDN addresses a destroy may delete. Only set for a guest that may have waited, and never
	// recorded.
	Successors []Successor `json:"-"`
	// Disks is nil where no disks were looked for.
	Disks *DisksSeen `json:"disks,omitzero"`

	// Set for classes that act on them, nil if not found.
	Snapshot *SnapshotSeen `json:"snapshot,omitempty"`
	Archive  *VolumeSeen   `json:"archive,omitempty"` // the backup that is restored
	Volume   *VolumeSeen   `json:"volume,omitempty"`
	Pool     *PoolSeen     `json:"pool,omitempty"`
	Disk     *DiskSeen     `json:"disk,omitempty"`

	// RetentionFull means that the host may refuse another backup of the guest, unless it lifts the retention. Never recorded.
	RetentionFull bool `json:"-"`

	// Recreated is why the container may not be the one that was ordered. Only set if nothing else would show that, and never recorded.
	Recreated string `json:"-"`

	// Old are the present values of what a host-call replaces, encoded like Params.Old.
	Old string `json:"old,omitempty"`

	// UserVMIDs are the guests that Users names. Never recorded.
	UserVMIDs []int `json:"-"`
	// SuspectedUsers are the users of the guest or volume that only count because a read has failed. Never recorded.
	SuspectedUsers []string `json:"-"`

	// Config is what decides whether a guest can wait, and whether it has changed since. Never recorded.
	Config ConfigSeen `json:"-"`

	// Plan is the hex digest of what the operation would destroy. Empty if the document expects no plan.
	Plan string `json:"plan,omitempty"`

	// NodeTime is the node's clock when the observation started, in UNIX seconds. A task that started much
	// later may have hit another target. Recorded only if the node's clock and the service's disagreed.
	NodeTime int64 `json:"node_time,omitzero"`

	NodeOnline bool `json:"node_online"`
	Quorate    bool `json:"quorate"`
}

// HasDigest reports whether the guest's configuration is the one with a digest, except for a uid that the host has added.
func (o Observed) HasDigest(digest string) bool {
	return o.Digest == digest || (o.DigestBeforeUID != "" && o.DigestBeforeUID == digest)
}

// ConfigSeen describes a guest's configuration without revealing its values.
type ConfigSeen struct {
	// Fingerprint is a digest of the configuration. It leaves out what backups and snapshots change, and the marks of the
	// recycle bin: protection, autostart and writ's line in the notes.
	Fingerprint string
	// FingerprintBeforeUID is the Fingerprint without the uid and rtime. Empty if the guest has none.
	FingerprintBeforeUID string
	// FingerprintsWithoutEnv are those two, as a reader gets them who can't see a container's environment variables.
	FingerprintsWithoutEnv []string
	Autostart              bool
	// Drives has the sizes that the configuration states; nil if it wasn't read.
	Drives DriveSizes
	// Others lists the volumes in the configuration that aren't the guest's own, sorted.
	Others []string
	// StartedAtBoot means that writ's line in the notes says that the guest had autostart before it went into the recycle bin.
	StartedAtBoot bool
	// NotesFull means that the notes have no room for that line.
	NotesFull bool
	// FenceLine means that a fence has left its line in the notes, and a write can remove it.
	FenceLine bool
	// Pending lists the options of a stopped virtual machine with changes that any write would apply. It is only read for
	// classes that need it.
	Pending []string
	// NotBackedUp lists the guest's own volumes that backups leave out, such as "mp0 (local:subvol-105-disk-1)".
	NotBackedUp []string
	// OnVNets lists the network interfaces that may be on a VNet of the SDN.
	OnVNets []Interface
	// Tags are those of Facts.
	Tags []string
	// StaticIPs lists the IP addresses that the configuration gives the guest.
	StaticIPs []string
	// ProtectionOff means that the configuration has protection=0, which writ never writes to a guest in the recycle bin.
	ProtectionOff bool
	// PendingUntilStop lists the options that a running guest's shutdown would change. It is read together with Pending.
	PendingUntilStop []string
	// BackupSnapshot means that the guest's newest snapshot is the one that a backup takes, and deletes when it ends.
	BackupSnapshot bool
	// Unprivileged is the container's option of that name.
	Unprivileged bool
	// ShutdownTimeout is the guest's own timeout for a Bulk Shutdown, in seconds; nil if the call's timeout applies.
	ShutdownTimeout *int
}

// Matches reports whether the configuration is the one with an earlier fingerprint. Gaining a uid isn't a change, and neither
// is seeing variables that were hidden. If the guest had a uid then, or its variables were read, the fingerprint covers them.
func (c ConfigSeen) Matches(fingerprint string) bool {
	gainedUID := c.FingerprintBeforeUID != "" && c.FingerprintBeforeUID == fingerprint
	return c.Fingerprint == fingerprint || gainedUID || slices.Contains(c.FingerprintsWithoutEnv, fingerprint)
}

// SnapshotSeen is the observed state of a snapshot.
type SnapshotSeen struct {
	Name string `json:"name"`
	Time int64  `json:"time"` // UNIX seconds, by the host's clock
	// State is an unfinished action on the snapshot, if any (Proxmox VE: snapstate).
	State string `json:"state,omitempty"`
	// Current reports whether this is the parent of the guest's present state.
	Current bool `json:"current,omitzero"`
	// Memory reports whether a rollback resumes the machine. It is never recorded.
	Memory bool `json:"-"`
}

// VolumeSeen is the observed state of a volume or backup.
type VolumeSeen struct {
	ID    string `json:"id"`
	Size  int64  `json:"size"`           // bytes; 0: unknown, such as for a mount point without a limit
	CTime int64  `json:"ctime,omitzero"` // UNIX seconds; 0 where the storage has none (ZFS, RBD)
	// Content is the storage's content type: images, rootdir, backup, iso, …
	Content   string `json:"content,omitempty"`
	VMID      int    `json:"vmid,omitzero"` // the owner in the host's list; 0 if there is none
	Protected bool   `json:"protected,omitzero"`
	// Users lists guests whose configuration names it, such as "qemu/105 scsi0", and its linked clones.
	Users []string `json:"users,omitempty"`
	// Guests are the users that name it in their configuration. OtherUsers reports whether there are more, such as a linked
	// clone or a replication job. Neither is recorded.
	Guests     []VolumeUser `json:"-"`
	OtherUsers bool         `json:"-"`
	// BackupOf is the type of the guest in a backup; empty if the host's list doesn't show it. It isn't recorded.
	BackupOf GuestType `json:"-"`
	// Damaged reports whether a backup has failed its verification. RootOnly lists the settings that only root@pam can restore
	// from it. Neither is recorded.
	Damaged  bool     `json:"-"`
	RootOnly []string `json:"-"`
	// StoragesOff says why storages can't take the disks of a restore from this backup. StoragesUnchecked names those whose state
	// is unknown. Neither is recorded.
	StoragesOff       []string `json:"-"`
	StoragesUnchecked []string `json:"-"`
	// Failures says what else may make that restore fail, each with a way around. It isn't recorded.
	Failures []string `json:"-"`
	// Unproven says why the destinations of that restore aren't proven to work. It isn't recorded.
	Unproven string `json:"-"`
	// Unread says why the backup's configuration can't be read, if that restore must wait for it. It isn't recorded.
	Unread string `json:"-"`
	// Recreated is why it may not be the volume that was ordered. Only set if it has no CTime, and never recorded.
	Recreated string `json:"-"`
	// ListedBy is the owner that lists the volume as an unused disk; nil if there is none. OwnerProtected means that this guest
	// has a protection other than the recycle bin's. Neither is recorded.
	ListedBy       *Target `json:"-"`
	OwnerProtected bool    `json:"-"`
}

// A VolumeUser is a guest whose configuration names a volume.
type VolumeUser struct {
	Guest     Guest
	CloudInit bool // it uses the volume as a cloud-init file
}

// PoolSeen is the observed state of a pool.
type PoolSeen struct {
	Pool

	Size    int64    `json:"size"`              // bytes
	Members []string `json:"members,omitempty"` // device paths, sorted
	// Storages lists the storages that the cluster's configuration defines on it.
	Storages []string `json:"storages,omitempty"`
	// Users lists the guests with volumes on those storages, and any other data on the pool.
	Users []string `json:"users,omitempty"`
}

// DiskSeen is the observed state of a whole disk.
type DiskSeen struct {
	Path   string `json:"path"`
	Serial string `json:"serial,omitempty"`
	WWN    string `json:"wwn,omitempty"`
	Model  string `json:"model,omitempty"`
	Size   int64  `json:"size"` // bytes
	// Used is what the disk or one of its partitions is used for. If it is not empty, the disk must not be
	// wiped.
	Used string `json:"used,omitempty"`
	// Holds lists the content of the disk and its partitions, used or not, such as "/dev/sdb1 ext4"; sorted.
	Holds []string `json:"holds,omitempty"`
}

// Facts are what the gate knows about a target. They are read from the host for each decision, and recorded with
// it, so that an audit can repeat the decision.
type Facts struct {
	// Found reports whether the target exists on the host.
	Found bool `json:"found"`
	// Node is the target's current node.
	Node string `json:"node,omitempty"`
	// Name is a guest's name or hostname. Less privileged users can change names, tags and nodes, so these
	// may only restrict what a rule grants.
	Name string `json:"name,omitempty"`
	// Pool is the guest's resource pool, if any.
	Pool string   `json:"pool,omitempty"`
	Tags []string `json:"tags,omitempty"`
	// Storages are the storages that hold the target's volumes. For a pool, they are its own name and the
	// storages defined on it, and for a disk the last part of its device path.
	//
	// Storages that share the same data under another name are included, so that a rule can't be bypassed
	// with the other name.
	Storages []string `json:"storages,omitempty"`
	// StoragesUnclear is the reason why Storages may be incomplete, such as a missing privilege. Rules then
	// can't grant the target by its storages. Never recorded: see ForRecord.
	StoragesUnclear string `json:"storages_unclear,omitempty"`
	// Guests are the VMIDs on a node that is itself the target.
	Guests []int `json:"guests,omitempty"`
	// Backup is only read if a rule demands one before the guest is destroyed; nil if there is none.
	Backup *BackupSeen `json:"backup,omitzero"`
}

// A Request is a mutating HTTP request to the host, exactly as announced.
type Request struct {
	Method string `json:"method"`
	Path   string `json:"path"`            // below the API root, such as /nodes/pve1/qemu/105
	Query  string `json:"query,omitempty"` // encoded, sorted by key
}

// URI returns path and query.
func (r Request) URI() string {
	if r.Query == "" {
		return r.Path
	}
	return r.Path + "?" + r.Query
}

// Some members are only recorded if the rest of the event doesn't imply their value. Old records lack them, so their absence must
// keep that meaning.

const (
	// ClocksAgree is how far a node's clock can be behind the service's if NodeTime is not recorded.
	ClocksAgree = 3 * time.Second

	// justStarted is the uptime in seconds up to which it may not distinguish one run of a guest from the
	// next. The uptime is some seconds off, and the service's clock may be corrected in between.
	justStarted = 300
)

// ForRecord returns what is recorded of an observation that was made between two times of the service's clock.
func (o Observed) ForRecord(in Intent, from, until time.Time) Observed {
	// The node's time is truncated to whole seconds twice. So with synchronised clocks, it is up to two
	// seconds behind.
	if o.NodeTime >= from.Unix()-2 && o.NodeTime <= until.Unix()+1 {
		o.NodeTime = 0
	}

	if o.Uptime > justStarted || in.About().Stops == "" { // only operations that stop the guest need the PID
		o.PID = 0
	}
	if !in.About().Requires(class.IdleInHA) {
		o.HAState = ""
	}
	if o.Snapshot != nil {
		o.Snapshot = new(*o.Snapshot)
		o.Snapshot.Memory = false
	}

	o.Config = ConfigSeen{}
	// VolumesSeen has all of it. Later steps only need the missing volumes, to tell whether the host
	// has removed the rest.
	if o.Disks != nil {
		o.Disks = o.Disks.missing()
	}
	return o
}

// ForRecord returns the facts to record. An incomplete list of storages is dropped: no rule can then grant the
// target by its storages, as in the original decision.
func (f Facts) ForRecord() Facts {
	if f.StoragesUnclear != "" {
		f.Storages = nil
		f.StoragesUnclear = ""
	}
	return f
}

// DriveVolumes is a DriveSizes that also knows which volumes are attached.
type DriveVolumes interface{ Attaches(volid string) bool }

// HasTemporaryLock reports whether a backup, migration, snapshot, clone or trim has locked the guest. A container that is being
// cloned has the lock disk. A machine that is being cloned shows no lock: only its copy does.
func (o Observed) HasTemporaryLock() bool {
	return slices.Contains([]string{"backup", "migrate", "snapshot", "snapshot-delete", "clone", "disk", "fstrim"}, o.Lock)
}
