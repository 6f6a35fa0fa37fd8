package executor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// observeRemoval is observeGuest for classes that remove a guest's volumes. It also finds out who else uses them, because
// the host doesn't check. It returns the guest's configuration, too.
func observeRemoval(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, inventory.GuestConfig, error) {
	t := a.Intent.Target
	seen, config, err := h.ReadGuestConfig(ctx, t)
	if err != nil || !seen.Found {
		return seen, config, err
	}

	whole, err := inventory.ObserveVolumes(ctx, h, a, seen, config)
	if err != nil {
		whole, err = seenOrUnsettled(t, seen, err)
	}
	return whole, config, err
}

// seenOrUnsettled returns seen, unless the search for other users of the guest's volumes has failed.
func seenOrUnsettled(t op.Target, seen op.Observed, err error) (op.Observed, error) {
	if err != nil {
		return op.Observed{}, &inventory.UnsettledError{Seen: seen, Err: fmt.Errorf("read who uses the volumes of %s: %w", t, err)}
	}
	return seen, nil
}

// withUnreadGuests makes a probe name the guests that couldn't be read, which may have used a removed disk.
func withUnreadGuests(
	look func(context.Context, *Probe) (host.Finding, error),
) func(context.Context, *Probe) (host.Finding, error) {
	return func(ctx context.Context, p *Probe) (host.Finding, error) {
		f, err := look(ctx, p)
		if err == nil && f.Evidence.Effect != op.EffectNone && len(p.Before.NotSeen) > 0 {
			f.Evidence.Reasons = append(f.Evidence.Reasons,
				"not seen whether these guests use its volumes, "+
					"as their nodes were off or they couldn't be read: "+strings.Join(p.Before.NotSeen, "; "))
		}
		return f, err
	}
}

// lostVolumes returns which of the missing volumes are gone from the guest's old node, too. When HA recovers a guest, its
// configuration moves without its disks. Left names those that are, or may be, still on the old node.
func lostVolumes(ctx context.Context, p *Probe, node string, missing []string) (lost []string, left string) {
	if node == p.Before.Node || len(missing) == 0 {
		return missing, ""
	}
	there := p.Host.CheckVolumes(ctx, p.Before.Node, p.Guest.VMID, missing)
	if stay := slices.Concat(there.Present, there.Unclear); len(stay) > 0 {
		left = fmt.Sprintf("node %s does not list volumes that the guest's configuration refers to: "+
			"they may be on node %s, where it was: %s",
			node, p.Before.Node, strings.Join(stay, ", "))
	}
	return there.Missing, left
}
