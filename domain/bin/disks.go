package bin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A disk can be replaced or resized without a change to its guest's configuration. So writ records how the storages list the
// disks of a guest that waits.

const (
	// DisksPrefix and a VMID make the name of the stream with the lists of a guest's disks.
	DisksPrefix = "disks-"
	// TypeDisksListed is the type of DisksListed.
	TypeDisksListed = "DisksListed"
)

// DisksListed records how the storages list the disks of a guest that waits. Only the newest one counts.
type DisksListed struct {
	VMID int `json:"vmid"`
	// Since is Began.Since. A new order that continues the waiting period keeps the record.
	Since time.Time    `json:"since"`
	Disks []ListedDisk `json:"disks"`
	At    time.Time    `json:"at"` // UTC
}

// Type implements journal.Event.
func (*DisksListed) Type() string { return TypeDisksListed }

// A ListedDisk is a disk as its storage lists it.
type ListedDisk struct {
	ID    string `json:"id"`
	Node  string `json:"node,omitempty"` // empty on a shared storage
	Size  int64  `json:"size,omitzero"`  // bytes; 0: unknown
	CTime int64  `json:"ctime,omitzero"` // UNIX seconds by the node's clock; 0 unless only a new volume changes it
}

// ListedDisks returns the volumes that a node lists, as they are recorded.
func ListedDisks(node string, volumes []op.ListedVolume) []ListedDisk {
	var disks []ListedDisk
	for _, v := range volumes {
		if isCloudInit(v.ID) {
			continue
		}
		d := ListedDisk{ID: v.ID, Size: v.Size}
		if !v.Shared {
			d.Node = node
		}
		if v.StableCTime {
			d.CTime = v.CTime
		}
		disks = append(disks, d)
	}
	return disks
}

// isCloudInit reports whether a volume is a cloud-init disk. The host makes it again whenever it needs one.
func isCloudInit(volid string) bool { return strings.Contains(volid, "-cloudinit") }

// MayHaveMigrated reports whether the comparison of two lists depends on the guest's migrations.
func MayHaveMigrated(before, now []ListedDisk) bool {
	return slices.ContainsFunc(now, func(d ListedDisk) bool {
		was := diskByID(before, d.ID)
		return d.Node != "" && d.Node == was.Node && differ(was.CTime, d.CTime)
	})
}

// CompareDisks returns how a guest's disks have changed. If they haven't, it returns the list to compare with from now on.
// LeftAt is when a migration last took the guest away from its present node, by that node's clock; 0 if none did.
func CompareDisks(before, now []ListedDisk, leftAt int64) (change string, next []ListedDisk) {
	next = slices.Clone(before) // a disk that isn't listed now stays on record
	for _, d := range now {
		i := slices.IndexFunc(next, func(was ListedDisk) bool { return was.ID == d.ID })
		if i < 0 {
			next = append(next, d) // a missing earlier value isn't a change
			continue
		}

		was := next[i]
		// A migration copies local disks. The copy is a new volume, which its storage may round up.
		cameBack := d.Node != "" && was.CTime != 0 && leftAt >= was.CTime
		copied := d.Node != was.Node || cameBack
		resized := differ(was.Size, d.Size)
		if copied && op.IsSimilarSize(was.Size, d.Size) {
			resized = false
		}

		switch {
		case resized:
			return anotherSize(d.ID), nil
		case differ(was.CTime, d.CTime) && !copied:
			return fmt.Sprintf("its disk %s was replaced by a new one", d.ID), nil
		case !copied:
			d.Size, d.CTime = cmp.Or(d.Size, was.Size), cmp.Or(d.CTime, was.CTime)
		}
		next[i] = d
	}
	return "", next
}

// DiskChange is CompareDisks for a survey right before the launch, when the record is up to date.
func DiskChange(before []ListedDisk, seen op.Observed) string {
	if seen.Disks == nil {
		return ""
	}
	change, _ := CompareDisks(before, ListedDisks(seen.Node, seen.Disks.Volumes), 0)
	return change
}

// differ reports whether two values are both known, and not equal.
func differ(before, now int64) bool { return before != 0 && now != 0 && before != now }

func anotherSize(volid string) string { return fmt.Sprintf("its disk %s has another size", volid) }

func diskByID(disks []ListedDisk, volid string) ListedDisk {
	for _, d := range disks {
		if d.ID == volid {
			return d
		}
	}
	return ListedDisk{}
}

var earlierLists journal.Memo[DisksListed]

func disksStream(vmid int) journal.Stream[DisksListed] {
	name := DisksPrefix + strconv.Itoa(vmid)
	return journal.Stream[DisksListed]{
		Name: name, Correlation: name,
		Memo: &earlierLists, Settled: func(DisksListed) bool { return true },
		Fold: func(earlier DisksListed, rec op.Record) (DisksListed, error) {
			e, err := op.DecodeAs(rec.Type, rec.Data, new(DisksListed))
			if err != nil {
				return earlier, err
			}
			return *e, nil
		},
	}
}

// LoadDisks returns the recorded disks of a guest whose days count since a time; nil if there is no such record.
func LoadDisks(ctx context.Context, from journal.Ledger, vmid int, since time.Time) ([]ListedDisk, error) {
	newest, err := disksStream(vmid).Load(ctx, from)
	if err != nil || !newest.Since.Equal(since) {
		return nil, err
	}
	return newest.Disks, nil
}

// RecordDisks appends a list of disks.
func RecordDisks(ctx context.Context, store eventstore.Store, clock journal.Clock, e *DisksListed) error {
	_, err := journal.New(store, clock, disksStream(e.VMID)).Update(ctx, func(DisksListed) (journal.Event, error) { return e, nil })
	return err
}
