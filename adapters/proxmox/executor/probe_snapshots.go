package executor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/removal"
)

// Some storages remove a volume's snapshots before the volume. The API lists only the snapshots in a guest's configuration, so a
// volume that is still there proves nothing about its snapshots.

// volumeSparedTexts are the errors with which the removal of one volume fails before it has removed anything. ZFS destroys all
// snapshots of a dataset or none, and a hold stops that.
var volumeSparedTexts = slices.Concat(volumeTaskTexts, api.WholeTexts(
	`zfs error: cannot destroy snapshot [^\n]+: it's being held\.[^\n]*`,
	`could not activate storage '[^'\n]+', [^\n]+`,
))

// taskMayHaveActed reports whether a task of the attempt has begun.
func (p *Probe) taskMayHaveActed() bool { return p.ExitStatus != "" && p.neverStarted == "" }

// whyVolumeMayLackSnapshots returns why a failed deletion may have removed the volume's snapshots; empty if it hasn't.
func whyVolumeMayLackSnapshots(ctx context.Context, p *Probe) (op.Obstacle, error) {
	v := p.Before.Volume
	isDisk := v.Content == "images" || v.Content == "rootdir"
	if !isDisk || !p.taskMayHaveActed() || api.MatchAny(volumeSparedTexts, p.ExitStatus) {
		return op.Obstacle{}, nil
	}
	m, err := inventory.ReadStorages(ctx, p.Host.Cluster)
	if err != nil || !m.StorageOf(v.ID).RemovesSnapshotsFirst() {
		return op.Obstacle{}, err
	}
	return op.Because(snapshotsMayBeGone(m, p.Attempt.Node, []string{v.ID})), nil
}

// whyGuestMayLackSnapshots returns why a failed destroy may have removed snapshots of the volumes that it has left; empty if it
// hasn't.
func whyGuestMayLackSnapshots(ctx context.Context, p *Probe, node string, left []string) (op.Obstacle, error) {
	// A container's destroy ends at the first volume that it can't remove. A virtual machine's goes on.
	spared := p.Guest.Type == op.LXC && api.MatchAny(volumeSparedTexts, p.ExitStatus)
	if spared || !p.taskMayHaveActed() || len(left) == 0 {
		return op.Obstacle{}, nil
	}

	m, err := inventory.ReadStorages(ctx, p.Host.Cluster)
	if err != nil {
		return op.Obstacle{}, err
	}
	rows, _, err := p.Host.Snapshots(ctx, node, p.Guest)
	if err != nil {
		return op.Obstacle{}, err
	}

	hadSnapshots := len(rows) > 0 || removal.LogShowsLoss(p.Log)
	var volids []string
	for _, volid := range left {
		s := m.StorageOf(volid)
		// ZFS and RBD also remove the snapshots that other programs have made, which no configuration names.
		mayHaveSnapshots := hadSnapshots || s.IsZFS() || s.Type == "rbd"
		if s.RemovesSnapshotsFirst() && mayHaveSnapshots {
			volids = append(volids, volid)
		}
	}

	if len(volids) == 0 {
		return op.Obstacle{}, nil
	}
	return op.Because(snapshotsMayBeGone(m, p.Before.Node, volids)), nil
}

// snapshotsMayBeGone tells people what to check.
func snapshotsMayBeGone(m *inventory.Storages, node string, volids []string) string {
	var commands []string
	warning := ""
	for _, volid := range volids {
		s := m.StorageOf(volid)
		_, name, _ := strings.Cut(volid, ":")
		name = name[strings.LastIndexByte(name, '/')+1:] // without the base of a linked clone
		command := "the tools of storage " + s.Name
		switch s.Type {
		case "lvmthin":
			command = "lvs " + s.VGName
			warning = ". Don't roll back before that: on LVM-thin, a rollback to a missing snapshot deletes the disk"
		case "zfspool":
			command = "zfs list -t snapshot " + s.Pool + "/" + name
		case "rbd":
			command = "rbd snap ls " + strings.Join(slices.DeleteFunc([]string{s.Pool, s.Namespace, name}, isEmpty), "/")
		}
		if !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}
	return fmt.Sprintf("the snapshots of %s may be gone, even if Proxmox VE still lists them: check on node %s with %s%s",
		strings.Join(volids, ", "), node, strings.Join(commands, ", "), warning)
}

func isEmpty(s string) bool { return s == "" }

// disksLostInRollback says which thin volumes a failed rollback has lost, and what to do; empty if none is missing. The host removes
// such a volume, and then makes it again from its snapshot. All were there before the launch.
func disksLostInRollback(ctx context.Context, s *guestResult, snapshot string) (string, error) {
	p := s.Probe
	if !p.taskMayHaveActed() || p.taskSucceeded() || s.Now.Node != p.Before.Node {
		return "", nil
	}

	volids, _, _, err := volumesInSnapshot(ctx, p.Host.Cluster, s.Now.Node, p.Guest, snapshot)
	if err != nil {
		return "", err
	}
	m, err := inventory.ReadStorages(ctx, p.Host.Cluster)
	if err != nil {
		return "", err
	}

	var lost, sources []string
	for _, volid := range volids {
		storage := m.StorageOf(volid)
		if storage.Type != "lvmthin" {
			continue
		}

		_, name, _ := strings.Cut(volid, ":")
		found := p.Host.CheckVolumes(ctx, s.Now.Node, op.ParseVolumeName(name).DiskOwner, []string{volid})
		if found.Failed != nil {
			return "", found.Failed
		}
		if len(found.Missing) > 0 {
			lost = append(lost, volid)
			sources = append(sources, fmt.Sprintf("%s/snap_%s_%s", storage.VGName, name, snapshot))
		}
	}

	if len(lost) == 0 {
		return "", nil
	}
	return fmt.Sprintf("disk %s is lost: the rollback removed it, and didn't make it again. Restore the guest from a backup through writ. "+
		"But first run lvs %s on node %s: if the snapshot is there, lvcreate -kn -s makes the disk from it",
		strings.Join(lost, ", "), strings.Join(sources, " "), s.Now.Node), nil
}
