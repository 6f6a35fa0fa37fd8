package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// archiveTimeout limits the retries for a backup's configuration. It must leave time for the rest of a survey (StaleSurvey).
	archiveTimeout = 15 * time.Second
	archivePause   = time.Second
	// destinationsTimeout is like archiveTimeout, but applies to the destinations. It allows for a large pool that takes 20 seconds
	// to list, or for a node's list that waits for two silent NFS shares.
	destinationsTimeout = 24 * time.Second
)

var guestKinds = map[op.GuestType]string{op.QEMU: "virtual machine", op.LXC: "container"}

// checkArchive adds to seen.Archive what would make its restore fail: its settings, the present drives, and the storages that must
// take its disks.
func checkArchive(ctx context.Context, h *inventory.Cluster, a host.Attempt, seen op.Observed, present inventory.GuestConfig) error {
	if kind := seen.Archive.BackupOf; kind != "" && kind != seen.Type {
		seen.Archive.Failures = []string{fmt.Sprintf("the backup is of a %s, so it can't replace a %s: "+
			"choose another backup, or restore this one to a free VMID", guestKinds[kind], guestKinds[seen.Type])}
		return nil
	}

	launches := a.Nonce != ""
	archive, unread := archiveInTime(ctx, h, seen, launches)
	if inventory.LeftQueue(unread) {
		return unread // the host wasn't even asked
	}
	seen.Archive.RootOnly = archive.RootOnly(a.Intent.Params, seen)

	failures, unchecked := h.RestoreFailures(ctx, seen, present, archive, a.Intent.Params)
	if seen.Archive.Damaged && inventory.HasDisksToLose(seen, present) {
		failures = append(failures, "the backup has failed its verification: verify it again, as the cause may have passed. "+
			"If it still fails, restore it to a free VMID, or choose another backup")
	}
	seen.Archive.Failures = failures

	if unread != nil && a.Intent.Params.Storage == "" {
		seen.Archive.Unproven = "only the backup's configuration names the storage, and it can't be read: " + hostsReason(unread)
	} else {
		checkDestinations(ctx, h, seen, present, archive, a.Intent.Params)
	}
	if found := seen.Archive.Failures; len(found) > 0 {
		found[0] = "the restore may fail and lose the guest, because " + found[0]
	}
	if unchecked != nil && seen.Archive.Unproven == "" {
		seen.Archive.Unproven = "the list of storages can't be read: " + unchecked.Error()
	}

	// A container's backup may have an id map, at which the host fails after it has deleted the container. A machine's unreadable
	// configuration only warrants the plan's warning, because this may be the only backup.
	if unread != nil && seen.Type == op.LXC && inventory.HasDisksToLose(seen, present) {
		seen.Archive.Unread = hostsReason(unread)
	}

	// An attempt without proof gets an error, however the check has failed. The engine then looks again, and in the end records an
	// interruption, so the order can still run later. A restore that must fail ends the attempt anyway, as an obstacle.
	mustFail := len(seen.Archive.StoragesOff) > 0 || len(seen.Archive.Failures) > 0
	outOfTime := ctx.Err() != nil // the next read's error wouldn't name the storage
	if why := host.UnprovenDestination(seen); (launches || outOfTime) && why.Exists() && !mustFail {
		return errors.New(why.Text)
	}
	return nil
}

// checkDestinations adds the destinations to seen.Archive that are off or unproven. If they work, it adds the remaining failures.
func checkDestinations(
	ctx context.Context, h *inventory.Cluster, seen op.Observed, present inventory.GuestConfig, archive inventory.Archive, p op.Params,
) {
	ctx, cancel := context.WithTimeout(ctx, destinationsTimeout)
	defer cancel()

	var causes []string
	for _, d := range h.CheckDestinations(ctx, seen.Node, seen.VMID, archive.Targets(p)) {
		switch {
		case d.Off.Exists():
			seen.Archive.StoragesOff = append(seen.Archive.StoragesOff, d.Off.String())
		case d.Unproven != nil:
			seen.Archive.StoragesUnchecked = append(seen.Archive.StoragesUnchecked, d.Storage)
			causes = append(causes, fmt.Sprintf("the check of storage %s has failed (%v)", d.Storage, d.Unproven))
		}
	}
	seen.Archive.Unproven = strings.Join(causes, ", and ")
	if len(causes) > 0 || len(seen.Archive.StoragesOff) > 0 {
		return // nothing is sent, and another list could hang
	}

	switch conflict, err := h.CloudInitConflict(ctx, seen, present, archive, p); {
	case err != nil:
		seen.Archive.Unproven = "the search for an old cloud-init image has failed: " + err.Error()
	case conflict != "":
		seen.Archive.Failures = append(seen.Archive.Failures, conflict)
	}

	losses, err := h.ExpectedLosses(ctx, seen, present, archive, p)
	seen.Archive.Failures = append(seen.Archive.Failures, losses...)
	if err != nil {
		seen.Archive.Unproven = cmp.Or(seen.Archive.Unproven, err.Error())
	}
}

// archiveInTime reads a backup's configuration. A launch retries for a while, so that a brief outage doesn't hide an id map.
func archiveInTime(ctx context.Context, h *inventory.Cluster, seen op.Observed, launches bool) (inventory.Archive, error) {
	retrying, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()

	archive, first := h.ReadArchiveBriefly(ctx, seen.Node, seen.Archive.ID)
	if !launches || inventory.LeftQueue(first) {
		return archive, first
	}

	err := first
	for api.Unavailable(err) && inventory.Wait(retrying, archivePause) == nil {
		archive, err = h.ReadArchiveBriefly(retrying, seen.Node, seen.Archive.ID)
	}
	if api.Unavailable(err) {
		return archive, first // the last try may only have run out of time, or have queued behind the first
	}
	return archive, err
}

// hostsReason returns the host's own words in an error, if it has any.
func hostsReason(err error) string {
	if e := api.AsStatus(err); e != nil {
		return api.Clip(e.Text())
	}
	return api.Clip(err.Error())
}
