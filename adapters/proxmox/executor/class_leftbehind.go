package executor

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
)

var notFoundPattern = regexp.MustCompile(`^disk image '([^']+)' does not exist$`)

// notRemoved returns the volumes of a destroyed guest that are still on another node, or that the task didn't find though
// they were there before. A guest's configuration can move without its disks at the last moment. Replaced means that the
// VMID's next guest is known and has none of the volumes.
func notRemoved(ctx context.Context, p *Probe, volids []string, replaced bool) (left, reasons []string) {
	if len(volids) == 0 {
		return nil, nil
	}

	if d := p.Before.Disks; d != nil {
		reasons = append(reasons, "already missing before: "+strings.Join(d.Missing, ", "))
		if len(d.NotAsked) > 0 {
			reasons = append(reasons, "these nodes may have them, and were off: "+strings.Join(d.NotAsked, ", "))
		}
	}

	listed, off, err := onOtherNodes(ctx, p, volids)
	for _, v := range listed {
		left = append(left, v.String())
	}
	if len(off) > 0 {
		reasons = append(reasons, "these nodes are off, and may have volumes of these names: "+strings.Join(off, ", "))
	}
	if err != nil {
		reasons = append(reasons, "writ can't tell whether another node has volumes of the guest: "+err.Error())
	}

	if len(left) > 0 && !replaced {
		if why := whyVolumesMayBeReused(ctx, p); why.Exists() {
			reasons = append(reasons, fmt.Sprintf("the storage still lists %s, but %s", strings.Join(left, ", "), why))
			left, listed = nil, nil
		}
	}

	for _, volid := range volids {
		found := slices.ContainsFunc(listed, func(v inventory.VolumeOnNode) bool { return v.VolID == volid })
		if !found && !p.Before.IsMissing(volid) && logSaysNotFound(ctx, p, volid) {
			left = append(left, volid)
			reasons = append(reasons,
				volid+": by the task's log it did not exist, though it did right before the launch; "+
					"look for it on the other nodes")
		}
	}
	return left, reasons
}

// onOtherNodes is inventory.Storages.StillOn. It reads no storage if there is no other node.
func onOtherNodes(ctx context.Context, p *Probe, volids []string) (listed []inventory.VolumeOnNode, off []string, err error) {
	ctx = p.Host.ReadOnce(ctx)
	state, err := p.Host.State(ctx, p.Host.ActiveFront(ctx))
	if err != nil || (len(state.Online) == 1 && state.Online[p.Before.Node]) {
		return nil, nil, err
	}
	m, err := inventory.ReadStorages(ctx, p.Host.Cluster)
	if err != nil {
		return nil, nil, err
	}
	return m.StillOn(ctx, p.Before.Node, p.Guest, volids)
}

// logSaysNotFound reports whether a task's log says that a volume didn't exist. The log names a path, and each storage numbers its
// own disks. So only the folder tells two disks of one name apart.
func logSaysNotFound(ctx context.Context, p *Probe, volid string) bool {
	storage, name, _ := strings.Cut(volid, ":")
	parts := strings.Split(name, "/")
	file := "/" + strings.Join(parts[max(0, len(parts)-2):], "/") // without the base of a linked clone

	return slices.ContainsFunc(p.Log, func(line string) bool {
		m := notFoundPattern.FindStringSubmatch(line)
		if m == nil || !strings.HasSuffix(m[1], file) {
			return false
		}

		defined, err := inventory.ReadStorages(ctx, p.Host.Cluster)
		return err != nil || defined.MayHoldFile(p.Before.Node, storage, m[1])
	})
}
