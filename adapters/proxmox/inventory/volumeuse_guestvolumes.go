package inventory

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// An UnsettledError means that a guest was read, but not who else uses its volumes.
type UnsettledError struct {
	Seen op.Observed
	Err  error
}

func (e *UnsettledError) Error() string { return e.Err.Error() }

func (e *UnsettledError) Unwrap() error { return e.Err }

// ObserveVolumes adds the state of a guest's volumes to seen: who else uses them or has linked clones of
// them, which ones the host can't remove, and whether they are where they should be. If the attempt destroys
// them, it includes disks that have the guest's number but aren't in its configuration.
func ObserveVolumes(ctx context.Context, h *Cluster, a host.Attempt, seen op.Observed, config GuestConfig) (op.Observed, error) {
	g, unreferenced := *a.Intent.Target.Guest, a.Intent.Params.DestroyUnreferencedDisks
	stray := unreferenced != nil && *unreferenced

	volids, ownerErrors, err := h.OwnVolumes(ctx, g, config)
	nothingToCheck := len(volids) == 0 && !stray
	if err != nil || nothingToCheck {
		return seen, err
	}
	if err := checkOwnerPrivileges(h.Signer, ownerErrors); err != nil {
		return seen, err
	}

	storages, err := ReadStorages(ctx, h)
	if err != nil {
		return seen, err
	}
	storages.owner = g.VMID
	storages.checkTogether(ctx, seen.Node, storagesOf(volids))

	if stray {
		if seen.Stray, err = storages.stray(ctx, seen.Node, g, volids); err != nil {
			return seen, err
		}
		volids = append(volids, seen.Stray...)
		seen.Volumes = slices.Sorted(slices.Values(slices.Concat(seen.Volumes, seen.Stray)))
	}

	toFind, err := storages.addStays(ctx, &seen, volids, ownerErrors)
	if err != nil {
		return seen, err
	}

	query := VolumeQuery{Node: seen.Node, VolIDs: volids, Own: &g, SkipUnreadable: true}
	if !seen.Template { // a template's linked clones matter, even if they wait in the recycle bin
		query.Unread = a.Skip.Guests
	}
	uses, skipped, err := storages.Users(ctx, query)
	if err != nil {
		return seen, err
	}
	addUsers(&seen, uses, skipped)

	if seen.Disks, err = storages.Disks(ctx, seen.Node, g, toFind, config.ExpectedSizes()); err != nil {
		return seen, err
	}

	if err := storages.addUnnamedClones(ctx, &seen); err != nil {
		return seen, err
	}
	slices.Sort(seen.Clones)
	seen.Clones = slices.Compact(seen.Clones)
	return seen, nil
}

// checkOwnerPrivileges returns an error if the reader lacks a privilege to see who owns a volume. A signer
// can continue without it, so a signer's errors of that kind are deleted from ownerErrors.
func checkOwnerPrivileges(signer *Signer, ownerErrors map[string]error) error {
	for _, volid := range slices.Sorted(maps.Keys(ownerErrors)) {
		switch err := ownerErrors[volid]; {
		case signer.tolerates(err, "whose "+volid+" is"):
			delete(ownerErrors, volid)
		case IsPrivilegeError(err):
			return err
		}
	}
	return nil
}

// addStays adds the volumes to seen that stay behind because the host can't use their storage. It returns
// the volumes to look for on the nodes. An unknown owner is only an error if the host can remove the volume.
func (st *Storages) addStays(
	ctx context.Context, seen *op.Observed, volids []string, ownerErrors map[string]error,
) ([]string, error) {
	var toFind []string
	for _, volid := range volids {
		storage, _, _ := strings.Cut(volid, ":")
		why, err := st.unusable(ctx, seen.Node, storage)
		switch {
		case err != nil:
			return nil, err
		case why.Exists():
			seen.Stays = append(seen.Stays, op.VolumeProblem{Volume: volid, Why: why.String()})
		case ownerErrors[volid] != nil:
			return nil, ownerErrors[volid]
		}

		// A guest may have moved, without its disks, to a node that lacks their storage.
		mayBeLeftBehind := !st.Everywhere(storage) && !st.byName(storage).On(seen.Node)
		if !why.Exists() || mayBeLeftBehind {
			toFind = append(toFind, volid)
		}
	}
	return toFind, nil
}

// addUnnamedClones adds the linked clones to seen that only a storage's full list shows.
func (st *Storages) addUnnamedClones(ctx context.Context, seen *op.Observed) error {
	list := st.host.ListOnce()
	for _, volid := range seen.Volumes {
		if !st.mayHaveUnnamedClones(*seen, volid) {
			continue
		}
		storage, _, _ := strings.Cut(volid, ":")
		if why, _ := st.unusable(ctx, seen.Node, storage); why.Exists() {
			continue // the volume stays behind
		}

		rows, err := list(ctx, seen.Node, storage, 0) // clones belong to other guests
		if err != nil {
			return fmt.Errorf("look for clones of %s: %w", volid, err)
		}
		seen.Clones = append(seen.Clones, ClonesOf(volid, rows)...)
	}
	return nil
}

func storagesOf(volids []string) (names []string) {
	for _, volid := range volids {
		names = append(names, op.Target{Volume: volid}.Storage())
	}
	return names
}

// RequireActiveStorages adds a problem to seen for each volume that would stay behind only because its storage is down, such as
// a ZFS pool that isn't imported. The host would destroy a virtual machine all the same. Such an outage usually passes, and
// people disable a storage that is gone for good.
func RequireActiveStorages(ctx context.Context, h *Cluster, seen *op.Observed) error {
	if len(seen.Stays) == 0 || seen.Type != op.QEMU { // a container's destroy never leaves a volume
		return nil
	}
	m, err := ReadStorages(ctx, h)
	if err != nil {
		return err
	}
	for _, p := range seen.Stays {
		if s := m.StorageOf(p.Volume); m.isDefined(s.Name, seen.Node) && !bool(s.Disabled) {
			p.Why += ", so the disk would stay behind; bring the storage back, or disable it and order the destroy again without this disk"
			addProblems(seen, op.VolumeProblems{p})
		}
	}
	return nil
}

// addProblems adds problems to seen that prevent a launch.
func addProblems(seen *op.Observed, problems op.VolumeProblems) {
	if len(problems) == 0 {
		return
	}
	if seen.Disks == nil {
		seen.Disks = new(op.DisksSeen)
	}
	seen.Disks.Wrong = append(seen.Disks.Wrong, problems...)
}

// addUsers adds the result of a search to seen.
func addUsers(seen *op.Observed, uses []VolumeUse, skipped SkippedGuests) {
	for _, u := range uses {
		if u.clone {
			seen.Clones = append(seen.Clones, u.Value)
			continue
		}
		text := u.String()
		if u.Value != "" && u.Value == u.VolID {
			text += " (" + u.VolID + ")"
		}
		seen.Users, seen.UserVMIDs = append(seen.Users, text), append(seen.UserVMIDs, u.Guest.Guest.VMID)
		if u.IsSuspected() {
			seen.SuspectedUsers = append(seen.SuspectedUsers, text)
		}
	}
	seen.Users = slices.Compact(slices.Sorted(slices.Values(seen.Users)))

	unread := skipped.ByNode()
	seen.Skipped.Offline = addNew(seen.Skipped.Offline, unread.Offline)
	seen.Skipped.Refused = addNew(seen.Skipped.Refused, unread.Refused)
	seen.NotSeen, seen.Unread = seen.Skipped.All().Short().Texts(), seen.Skipped.Refused.Short().Texts()
}

func addNew(list, more op.UnreadList) op.UnreadList {
	for _, guests := range more {
		if !slices.Contains(list.Texts(), guests.String()) {
			list = append(list, guests)
		}
	}
	return list
}

// mayHaveUnnamedClones reports whether only the storage's full list shows all linked clones of a volume.
// Configurations lack those that only a snapshot names, that an interrupted clone has left, or whose names
// don't show the base. The host refuses to destroy a virtual machine with such clones, but removes a
// container's other volumes first. Containers have linked clones only on ZFS, RBD and by plugins, and for
// ZFS and RBD the host reads the full list anyway.
func (st *Storages) mayHaveUnnamedClones(seen op.Observed, volid string) bool {
	storage, _, _ := strings.Cut(volid, ":")
	mayFollowClones := seen.Template && seen.InBin != "" // whose destroys can leave their disks behind
	switch kind := st.byName(storage).Type; {
	case kind == "zfspool", kind == "rbd":
		return seen.Type == op.LXC || mayFollowClones
	case kind == "lvmthin":
		return false
	case families[kind] == "files" && seen.Type == op.QEMU: // listing a few hundred images takes longer than the host allows
		return false
	}
	return mayFollowClones || (seen.Template && IsNamedByPlugin(volid))
}
