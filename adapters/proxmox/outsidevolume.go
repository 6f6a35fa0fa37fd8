package proxmox

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
)

var (
	// removedVolume ends the log of a deletion, even if the volume didn't exist (pve-storage API2/Storage/Content.pm).
	removedVolume = regexp.MustCompile(`^Removed volume '([^'\n]+)'$`)
	// noSuchFile is a line of that log (pve-storage Plugin.pm#free_image).
	noSuchFile = regexp.MustCompile(`^disk image '[^'\n]+' does not exist$`)
	// noSuchVolume are the errors of storages that refuse to delete a missing volume: thick LVM, Ceph and btrfs.
	noSuchVolume = api.WholeTexts(
		`lvremove '[^'\n]+' error: +Failed to find logical volume "[^"\n]+"`,
		`rbd error: rbd: error opening image \S+: \(2\) No such file or directory`,
		`command 'btrfs subvolume delete -- \S+' failed: ERROR: Could not statfs: No such file or directory`,
	)
)

// deletedVolume returns the disk or backup that a task has deleted. It returns an empty string for anything else: an ISO
// image, a volume that didn't exist, or a copy that a migration made. The task's id only has the storage, and the owner if
// there is one. If the host can't be asked whether a deletion was harmless, it counts as a loss.
func (h *Host) deletedVolume(ctx context.Context, u api.UPID, status string) (string, error) {
	owner, storage, owned := strings.Cut(u.ID, "@")
	refused := api.MatchAny(noSuchVolume, status) || api.MatchAny(inventory.RefusedDeletions(), status)
	// Without an id, the task overwrites what another task has deleted.
	if u.ID == "" || refused {
		return "", nil
	}

	lines, _ := h.TaskLog(ctx, u.String())
	for _, line := range lines {
		m := removedVolume.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		_, name, _ := strings.Cut(m[1], ":")
		kind, _, _ := strings.Cut(name, "/")
		if slices.Contains([]string{"iso", "vztmpl", "snippets", "import"}, kind) || h.foundNothing(ctx, storage, lines) {
			return "", nil
		}
		if owned && (h.wasNoDataset(ctx, u, m[1]) || h.abortedCopy(ctx, u, owner, regexp.QuoteMeta(m[1]))) {
			return "", nil
		}
		return m[1], ctx.Err()
	}

	if !owned {
		return "", ctx.Err() // probably an ISO image or a template
	}
	// If the host kills a migration that is cleaning up, the deletion loses its caller before it has named the volume.
	lostCaller := strings.TrimSpace(status) == "broken pipe"
	if lostCaller && h.abortedCopy(ctx, u, owner, regexp.QuoteMeta(storage)+`:[^'\n]+`) {
		return "", nil
	}
	return storage + ":? of guest " + owner, ctx.Err()
}

// foundNothing reports whether the log of a successful deletion shows that the volume didn't exist. On thin LVM, lvremove
// adds a line if it runs (pve-storage LvmThinPlugin.pm#free_image). On ZFS, both logs are the same.
func (h *Host) foundNothing(ctx context.Context, storage string, log []string) bool {
	if len(log) > 1 {
		return slices.ContainsFunc(log, noSuchFile.MatchString)
	}
	all, err := h.Storages(ctx)
	return err == nil && slices.ContainsFunc(all,
		func(s inventory.Storage) bool { return s.Name == storage && s.Type == "lvmthin" })
}

// maxNodeClockSkew is how many seconds the clocks of two nodes may differ.
const maxNodeClockSkew = 60

// abortedCopy reports whether a deletion was the clean-up of a virtual machine's migration, which runs pvesm free as root on
// its target (qemu-server QemuMigrate.pm#cleanup_remotedisks). The migration may still be running. Volid is a regular
// expression.
func (h *Host) abortedCopy(ctx context.Context, deletion api.UPID, vmid, volid string) bool {
	if deletion.User != "root@pam" {
		return false
	}

	state, err := h.QuorateState(ctx)
	if err != nil {
		return false
	}
	copied, err := regexp.Compile(" is '" + volid + "' on the target")
	if err != nil {
		return false
	}

	at := deletion.StartTime().Unix()
	for node, on := range state.Online {
		if !on || node == deletion.Node {
			continue
		}
		rows, _ := h.ListTasks(ctx, node, url.Values{"typefilter": {"qmigrate"}, "vmid": {vmid}, "source": {"all"}})
		for _, row := range rows {
			u, err := api.ParseUPID(row.UPID)
			if err != nil {
				continue
			}

			began := u.StartTime().Unix()
			beganLater := began > at+maxNodeClockSkew
			endedEarlier := row.End != nil && int64(*row.End) < at-maxNodeClockSkew
			if beganLater || endedEarlier {
				continue
			}

			lines, _ := h.TaskLog(ctx, row.UPID)
			log := strings.Join(lines, "\n")
			copiedHere := strings.Contains(log, " to node '"+deletion.Node+"'") && copied.MatchString(log)
			if copiedHere && strings.Contains(log, " aborting phase ") {
				// After a second, successful migration, the same volume is the guest's disk.
				succeededSince := func(r inventory.TaskRow) bool { return host.Succeeded(r.Status) && endedBetween(r, began, at) }
				return !slices.ContainsFunc(rows, succeededSince)
			}
		}
	}
	return false
}

func endedBetween(row inventory.TaskRow, from, to int64) bool {
	return row.End != nil && int64(*row.End) >= from && int64(*row.End) <= to
}
