package op

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A PlanKind is the kind of an item in a plan.
type PlanKind string

// The kinds of things that operations destroy, stop or leave.
const (
	PlanConfig      PlanKind = "config"       // a guest's configuration
	PlanPool        PlanKind = "disk-pool"    // a pool on a node's disks
	PlanVolume      PlanKind = "volume"       // a disk, or a file on a storage
	PlanContent     PlanKind = "content"      // the content of a volume that itself remains
	PlanSnapshot    PlanKind = "snapshot"     // a snapshot of a guest
	PlanBackup      PlanKind = "backup"       // a backup on a storage
	PlanOtherBackup PlanKind = "other-backup" // a backup with the guest's number, but of another guest
	PlanReplication PlanKind = "replication"  // a replication job
	PlanBackupJob   PlanKind = "backup-job"   // a guest's entry in a backup job
	PlanActiveJob   PlanKind = "active-job"   // a backup job that goes on while its guest waits; a note warns that it prunes
	PlanAddress     PlanKind = "sdn-address"  // an address that another guest has too; a note warns that it may lose it
	PlanHA          PlanKind = "ha"           // a guest's entry in HA
	PlanMembership  PlanKind = "membership"   // a guest's membership in a resource pool
	PlanACL         PlanKind = "acl"          // an access control entry
	PlanClone       PlanKind = "linked-clone" // a volume based on another
	PlanDevice      PlanKind = "device"       // a disk that is wiped
	PlanStorage     PlanKind = "storage"      // the definition of a storage
	PlanGuest       PlanKind = "guest"        // a running guest
)

// PlanKinds returns all kinds, in the order of a plan's lists.
func PlanKinds() []PlanKind {
	return []PlanKind{
		PlanConfig, PlanPool, PlanVolume, PlanContent, PlanSnapshot, PlanBackup, PlanOtherBackup, PlanReplication, PlanBackupJob,
		PlanActiveJob, PlanAddress, PlanHA, PlanMembership, PlanACL, PlanClone, PlanDevice, PlanStorage, PlanGuest,
	}
}

// A Plan describes what an operation would do to the host in its present state: what it would destroy, what would
// remain, and what would prevent it. Plans are for reading only. The launch relies on its own observation.
type Plan struct {
	Class  Class  `json:"class"`
	Target Target `json:"target"`
	// Name is the guest's. It isn't recorded, because a request's document has it.
	Name string `json:"-"`
	// TakesAway lists what the operation destroys.
	TakesAway []PlanItem `json:"takes_away,omitempty"`
	// Stops lists guests that the operation interrupts.
	Stops []PlanItem `json:"stops,omitempty"`
	// Remains lists related things that the operation leaves, such as backups.
	Remains []PlanItem `json:"remains,omitempty"`
	// Obstacles lists what would make the operation fail, and how to fix it.
	Obstacles Obstacles `json:"obstacles,omitempty"`
	// Unknown lists what could not be read, and is missing in the other lists.
	Unknown []PlanGap `json:"unknown,omitempty"`
	// RemovesProtection means that the guest is protected, and is rolled back to a snapshot in which it isn't.
	RemovesProtection bool `json:"removes_protection,omitzero"`
	// Template means that the guest to destroy is a template. The digest doesn't cover that.
	Template bool `json:"template,omitzero"`
}

// A PlanItem is a thing that a plan lists.
type PlanItem struct {
	Kind PlanKind `json:"kind"`
	Name string   `json:"name"`
	// Size is the provisioned size in bytes. The used size is left out, because it changes all the time. A missing volume has
	// none. 0 means unknown: the host reports it for a mount point without a limit, whatever that holds.
	Size *int64 `json:"size,omitempty"`
	// Time is when a snapshot or backup was created, in UNIX seconds of the host's clock.
	Time int64  `json:"time,omitzero"`
	Note string `json:"note,omitempty"`
	// Users lists others that use it, such as "qemu/106 scsi1".
	Users []string `json:"users,omitempty"`
	// NotRestored is set for a volume that the restored backup lacks.
	NotRestored *NotRestored `json:"not_restored,omitzero"`
	// PresentGuest is only set in the plan of a backup's deletion. It names the existing guest that the backup is proven to be of.
	PresentGuest string `json:"present_guest,omitzero"`
	// Verification is "ok" or "failed" if a Proxmox Backup Server has verified the backup. Only a failure is
	// recorded, in the note.
	Verification string `json:"-"`
	// HostNotes are a backup's notes on the host, in a list of backups. They may hold personal data, so they are never recorded.
	HostNotes string `json:"-"`
}

// Leaves reports whether the plan says that a volume remains.
func (p Plan) Leaves(volid string) bool {
	return slices.ContainsFunc(p.Remains, func(i PlanItem) bool { return i.Kind == PlanVolume && i.Name == volid })
}

// NewestBackup returns the newest backup that is known to be the guest's, or nil. Unsure reports whether it may have others.
func (p Plan) NewestBackup() (newest *PlanItem, unsure bool) {
	unsure = slices.ContainsFunc(p.Unknown, PlanGap.AboutBackups)
	for _, item := range p.Remains {
		switch {
		case item.Kind != PlanBackup:
		case item.OwnerUnknown():
			unsure = true
		case newest == nil || item.Time > newest.Time:
			newest = &item
		}
	}
	return newest, unsure
}

// ActiveJobs returns the backup jobs that go on while the plan's guest waits. Only the plans of requests have them.
func (p Plan) ActiveJobs() []PlanItem {
	return slices.DeleteFunc(slices.Clone(p.Remains), func(i PlanItem) bool { return i.Kind != PlanActiveJob })
}

// PruneWarnings says which of those jobs prune the guest's backups, and how to stop each.
func (p Plan) PruneWarnings() (warnings []string) {
	for _, job := range p.ActiveJobs() {
		if job.Note != "" {
			warnings = append(warnings, job.Note)
		}
	}
	return warnings
}

// Sort sorts all lists, and removes duplicates.
func (p *Plan) Sort() {
	for _, list := range []*[]PlanItem{&p.TakesAway, &p.Stops, &p.Remains} {
		for i := range *list {
			slices.Sort((*list)[i].Users)
		}
		slices.SortFunc(*list, func(a, b PlanItem) int {
			return cmp.Or(
				cmp.Compare(slices.Index(PlanKinds(), a.Kind), slices.Index(PlanKinds(), b.Kind)),
				comparePlanItems(a, b), strings.Compare(a.Note, b.Note), slices.Compare(a.Users, b.Users),
			)
		})
		*list = slices.CompactFunc(*list, func(a, b PlanItem) bool {
			return comparePlanItems(a, b) == 0 && a.Note == b.Note && slices.Equal(a.Users, b.Users)
		})
	}

	slices.SortFunc(p.Unknown, func(a, b PlanGap) int {
		return cmp.Or(strings.Compare(a.What, b.What), strings.Compare(a.Why, b.Why))
	})
}

// comparePlanItems compares what the digest covers. It compares kinds as text, so that new kinds don't change the
// digests of other plans.
func comparePlanItems(a, b PlanItem) int {
	return cmp.Or(
		strings.Compare(string(a.Kind), string(b.Kind)),
		strings.Compare(a.Name, b.Name), cmp.Compare(a.Time, b.Time), cmp.Compare(sizeOrder(a.Size), sizeOrder(b.Size)),
	)
}

// sizeOrder sorts unknown sizes first.
func sizeOrder(n *int64) int64 {
	if n == nil {
		return -1
	}
	return *n
}

// The content of a plan's digest. It excludes a guest's node, because guests migrate and the operation follows them.
type (
	plannedLoss struct {
		Class     Class         `json:"class"`
		Target    plannedTarget `json:"target"`
		TakesAway []plannedItem `json:"takes_away"`
	}
	plannedTarget struct {
		Node   string `json:"node,omitempty"`
		Guest  *Guest `json:"guest,omitempty"`
		Volume string `json:"volume,omitempty"`
		Pool   *Pool  `json:"pool,omitempty"`
		Disk   string `json:"disk,omitempty"`
	}
	plannedItem struct {
		Kind PlanKind `json:"kind"`
		Name string   `json:"name"`
		Size *int64   `json:"size,omitempty"`
		Time int64    `json:"time,omitzero"`
	}
)

// Digest returns the SHA-256 hash of class, target and TakesAway. So it changes only when the operation would destroy
// something else. If TakesAway is incomplete, Digest returns an error that names the gaps.
func (p Plan) Digest() (Digest, error) {
	if err := p.checkWhole(); err != nil {
		return Digest{}, err
	}

	text, err := p.canonical()
	if err != nil {
		return Digest{}, fmt.Errorf("digest of the plan: %w", err)
	}
	return DigestOf(text), nil
}

// checkWhole rejects a plan with gaps in TakesAway.
func (p Plan) checkWhole() error {
	var missing []string
	for _, gap := range p.Unknown {
		if gap.TakenAway {
			missing = append(missing, gap.What+": "+gap.Why)
		}
	}
	if len(missing) == 0 {
		return nil
	}

	slices.Sort(missing)
	return fmt.Errorf("the plan has no digest, because it may not list everything that the operation destroys: %s",
		strings.Join(missing, "; "))
}

// canonical returns the JSON text for the digest.
func (p Plan) canonical() ([]byte, error) {
	t := plannedTarget{Node: p.Target.Node, Guest: p.Target.Guest, Volume: p.Target.Volume, Pool: p.Target.Pool, Disk: p.Target.Disk}
	if t.Guest != nil {
		t.Node = ""
	}

	items := slices.Clone(p.TakesAway)
	slices.SortFunc(items, comparePlanItems)
	items = slices.CompactFunc(items, func(a, b PlanItem) bool { return comparePlanItems(a, b) == 0 })

	loss := plannedLoss{Class: p.Class, Target: t, TakesAway: make([]plannedItem, 0, len(items))}
	for _, i := range items {
		loss.TakesAway = append(loss.TakesAway, plannedItem{Kind: i.Kind, Name: i.Name, Size: i.Size, Time: i.Time})
	}
	return Marshal(loss)
}
