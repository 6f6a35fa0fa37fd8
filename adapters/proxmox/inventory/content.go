package inventory

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A storage only lists volumes of the content types that it has, but the host deletes the others all the same (pve-storage
// Storage.pm#volume_list, #vdisk_free). So a missing row only proves something if the storage has the volume's type.

// has reports whether the storage has a content type.
func (s Storage) has(content string) bool {
	return slices.Contains(strings.Split(s.Content, ","), content)
}

// definitionOf reads a storage's definition.
func (cl *Cluster) definitionOf(ctx context.Context, storage string) (Storage, error) {
	var rows []Storage
	if err := cl.ReadCluster(ctx, "/storage", &rows); err != nil {
		return Storage{}, err
	}
	i := slices.IndexFunc(rows, func(s Storage) bool { return s.Name == storage })
	if i < 0 {
		return Storage{}, lacksPrivilege(
			"token %s does not see storage %s, give it Datastore.Audit on /storage, with propagate",
			cl.TokenID, storage)
	}
	return rows[i], nil
}

// listsType returns an error unless a storage lists volumes of the type that a name shows.
func (cl *Cluster) listsType(ctx context.Context, storage, name string) error {
	kind, _, inFolder := strings.Cut(name, "/")
	if !inFolder || !ownerless.MatchString(name) {
		return cl.listsDisksOf(ctx, storage, op.ParseVolumeName(name).DiskOwner)
	}
	s, err := cl.definitionOf(ctx, storage)
	if err != nil || s.has(kind) {
		return err
	}
	return notListed(storage, kind)
}

// listsDisksOf returns an error unless a storage lists the disks with a VMID. Their type follows the guest that has the VMID now:
// without a guest, they count as a machine's (pve-storage Plugin.pm#list_volumes). Newer hosts always count a folder as a container's,
// but their version doesn't show that.
func (cl *Cluster) listsDisksOf(ctx context.Context, storage string, vmid int) error {
	s, err := cl.definitionOf(ctx, storage)
	if err != nil {
		return err
	}
	listsMachines, listsContainers := op.HoldsDisks(s.Content, op.QEMU), op.HoldsDisks(s.Content, op.LXC)
	if listsMachines && listsContainers {
		return nil
	}
	owner, _, err := cl.FindVMID(ctx, vmid)
	isContainer := owner.Guest.Type == op.LXC
	switch {
	case err != nil:
		return err
	case isContainer && !listsContainers:
		return notListed(storage, "rootdir (Container)")
	case !isContainer && !listsMachines:
		return notListed(storage, "images (Disk image)")
	}
	return nil
}

// A NotListedError means that a storage lacks the content type under which it may list a volume.
type NotListedError struct{ storage, content string }

func notListed(storage, content string) error { return &NotListedError{storage, content} }

func (e *NotListedError) Error() string {
	return fmt.Sprintf("storage %s lacks the content %s, so it doesn't list such volumes, although they may be there: "+
		"add that content to the storage", e.storage, e.content)
}

// StillListsAsContainers reports whether a storage would still list a volume that it has listed as a container's, although no guest
// has its VMID.
func (cl *Cluster) StillListsAsContainers(ctx context.Context, v op.VolumeSeen) bool {
	storage, _, _ := strings.Cut(v.ID, ":")
	s, err := cl.definitionOf(ctx, storage)
	if err != nil || v.Content != "rootdir" || !op.HoldsDisks(s.Content, op.LXC) {
		return false
	}

	_, hasGuest, err := cl.FindVMID(ctx, v.VMID)
	return err == nil && !hasGuest
}

// ListedName returns the id under which a storage lists a volume. Lists put a linked clone's base before its name, and
// configurations may not. Without such a row, it returns the id unchanged.
func ListedName(rows []Volume, volid string) string {
	if row := (&listing{rows: rows}).volume(volid); row != nil {
		return row.VolID
	}
	return volid
}
