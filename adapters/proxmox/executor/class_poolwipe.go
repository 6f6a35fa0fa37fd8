package executor

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// wipeDriver destroys a pool with everything on it.
func wipeDriver() *Driver {
	d := &Driver{
		Class:   op.StorageWipe,
		forDisk: diskDriver(),
		Observe: observePool,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			query := make(url.Values)
			if vg := in.Target.Pool.VolumeGroup; vg != "" {
				query.Set("volume-group", vg)
			}
			setBool(query, "cleanup-config", in.Params.CleanupConfig)
			setBool(query, "cleanup-disks", in.Params.CleanupDisks)
			return op.Request{Method: http.MethodDelete, Path: poolPath(seen.Node, *in.Target.Pool), Query: query.Encode()}
		},
		// pve-storage API2/Disks/LVMThin.pm#delete, Directory.pm#delete, Diskmanage.pm#locked_disk_action
		NoEffect: api.WholeTexts(
			`no such thin pool [^\n]+`,
			`command 'systemctl stop [^\n]+\.mount[^\n]* failed: exit code \d+`, // the mount is busy
			`can't lock file '/run/lock/pve-diskmanage\.lck' - got timeout`,
		),
		Recheck: samePool,
		Probe:   probeWipe,
	}

	// Only the removal of a volume group begins with this check (pve-storage API2/Disks/LVM.pm#delete). Removing a thin pool
	// raises the same text when the pool is already gone.
	group := *d
	group.NoEffect = slices.Concat(d.NoEffect, api.WholeTexts(`no such volume group '[^'\n]+'`))
	d.forGroup = &group
	return d
}

// poolPath returns the path of a pool below the API's root. The names must be checked.
func poolPath(node string, p op.Pool) string {
	return "/nodes/" + url.PathEscape(node) + "/disks/" + string(p.Kind) + "/" + url.PathEscape(p.Name)
}

// observePool reads a pool, and the guests that refer to it.
func observePool(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	t := a.Intent.Target
	state, err := h.State(ctx, h.At(t.Node))
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}
	seen := op.Observed{Node: t.Node, NodeOnline: state.Online[t.Node], Quorate: state.Quorate}
	if seen.Pool, err = readPool(ctx, h, t); err != nil || seen.Pool == nil {
		return seen, err
	}
	seen.Found = true
	guests, err := inventory.GuestsOnPool(ctx, h, t.Node, *seen.Pool)
	if err != nil {
		return op.Observed{}, fmt.Errorf("read who uses %s: %w", t, err)
	}
	seen.Pool.Users = append(seen.Pool.Users, guests...)
	slices.Sort(seen.Pool.Users)
	return seen, nil
}

// readPool reads a pool, its storages, and the disks on it; nil if there is no such pool.
func readPool(ctx context.Context, h *inventory.Cluster, t op.Target) (*op.PoolSeen, error) {
	p, err := h.ReadPool(ctx, t.Node, *t.Pool)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", t, err)
	}
	if p == nil {
		return nil, nil //nolint:nilnil // no such pool is an answer
	}

	if p.Storages, err = h.StoragesOn(ctx, t.Node, *t.Pool); err != nil {
		return nil, fmt.Errorf("read the storages on %s: %w", t, err)
	}

	for _, storage := range p.Storages {
		rows, err := h.ListVolumes(ctx, t.Node, storage)
		if err != nil {
			return nil, fmt.Errorf("read what lies on %s: %w", t, err)
		}
		for _, row := range rows {
			if row.Content == "images" || row.Content == "rootdir" {
				p.Users = append(p.Users, row.VolID)
			}
		}
	}
	slices.Sort(p.Users)
	p.Users = slices.Compact(p.Users)

	unlisted, err := unlistedVolumes(ctx, h, t.Node, *t.Pool, len(p.Users))
	if err != nil {
		return nil, fmt.Errorf("read what lies on %s: %w", t, err)
	}
	if unlisted != "" {
		p.Users = append(p.Users, unlisted)
	}
	return p, nil
}

// unlistedVolumes describes the logical volumes on a pool besides the listed disks of its storages; empty if none is known.
func unlistedVolumes(ctx context.Context, h *inventory.Cluster, node string, p op.Pool, listed int) (string, error) {
	switch {
	case p.Kind == op.LVM:
		stray, err := h.StrayVolumes(ctx, node, p.Name, listed)
		if stray == 0 {
			return "", err
		}
		return fmt.Sprintf("%d logical volumes of %s that are on no storage (lvs %s)", stray, p.Name, p.Name), nil
	case p.Kind == op.LVMThin && listed == 0:
		// The API doesn't say which pool a logical volume is in. But only volumes use space in a pool.
		used, err := h.UsedInThinPool(ctx, node, p)
		if used == 0 {
			return "", err
		}
		return fmt.Sprintf("thin volumes with %d bytes of data that are on no storage (lvs -S pool_lv=%s %s)",
			used, p.Name, p.VolumeGroup), nil
	}
	return "", nil
}

// samePool reads the pool once more. Since the survey, people may have defined a storage or made a disk on it.
func samePool(ctx context.Context, h *inventory.Cluster, t Attempt) error {
	now, err := readPool(ctx, h, t.Target)
	switch {
	case err != nil:
		return err
	case now == nil:
		return fmt.Errorf("there is no %s any more", t.Target)
	case now.Size != t.Seen.Pool.Size || !slices.Equal(now.Members, t.Seen.Pool.Members):
		return fmt.Errorf("%s is not as it was: %d bytes on %v, it was %d on %v",
			t.Target, now.Size, now.Members, t.Seen.Pool.Size, t.Seen.Pool.Members)
	case !slices.Equal(now.Storages, t.Seen.Pool.Storages):
		return fmt.Errorf("%s has other storages than before: %q, they were %q", t.Target, now.Storages, t.Seen.Pool.Storages)
	case len(now.Users) > 0:
		return fmt.Errorf("%s is in use by now: %s", t.Target, api.ClipTo(strings.Join(now.Users, ", "), api.MaxReason))
	}
	return nil
}

// zpoolFailed is the error of a task whose zpool destroy did nothing. By then, the host has already disabled the pool's import
// at boot (pve-storage API2/Disks/ZFS.pm#delete).
var zpoolFailed = api.WholeTexts(`command 'zpool (?:destroy|list) [^\n]*failed: [^\n]+`)

// probeWipe finds out whether a pool is gone. The host destroys it first, and cleans up storages and disks later. So the task
// can fail after everything is destroyed.
func probeWipe(ctx context.Context, p *Probe) (host.Finding, error) {
	pool := *p.Attempt.Target.Pool
	now, err := p.Host.ReadPool(ctx, p.Attempt.Node, pool)
	if err != nil {
		return host.Finding{}, err
	}
	said := p.taskOutcome()
	same := now != nil && now.Size == p.Before.Pool.Size && slices.Equal(now.Members, p.Before.Pool.Members)
	if same {
		p.note(host.LooksUntouched, "the pool is there, with the same members")
	} else {
		p.note(host.LooksChanged, "the pool can't be found as it was")
	}

	switch {
	case now == nil:
		return poolGone(ctx, p, said)
	case !same && p.taskSucceeded():
		return newFinding(op.EffectDone, nil, said, fmt.Sprintf("another %s was made since", pool)), nil
	case !same:
		return newFinding(op.EffectUnknown, nil, fmt.Sprintf("%s is not as it was announced: %d bytes on %v, it was %d on %v", pool,
			now.Size, now.Members, p.Before.Pool.Size, p.Before.Pool.Members), said), nil
	case p.taskSucceeded():
		return newFinding(op.EffectUnknown, nil, fmt.Sprintf("%s is there, with the same members", pool), "yet "+said), nil
	}
	return poolRemains(ctx, p, said)
}

// poolGone decides about a pool that the node no longer lists.
func poolGone(ctx context.Context, p *Probe, said string) (host.Finding, error) {
	pool := *p.Attempt.Target.Pool
	gone := fmt.Sprintf("node %s has no %s any more", p.Attempt.Node, pool)
	config, disks := p.Attempt.query().Get("cleanup-config") == "1", p.Attempt.query().Get("cleanup-disks") == "1"
	switch {
	case p.taskSucceeded():
		return newFinding(op.EffectDone, nil, gone, said), nil
	case p.ExitStatus == "":
		p.note(host.LooksDone, "the pool is gone")
		return newFinding(op.EffectUnknown, nil, gone+", and writ can't tell who destroyed it"), nil
	case pool.Kind == op.ZFS && api.MatchAny(zpoolFailed, p.ExitStatus):
		return newFinding(op.EffectNone, nil,
			said+": the request itself destroyed nothing", gone+": someone else destroyed it"), nil
	}

	// After a reboot, a node doesn't list pools that it hasn't imported, or whose disks are missing. The mount unit of a
	// directory stays until it is removed.
	if pool.Kind != op.Directory {
		switch restarted, err := p.mayHaveRestarted(ctx); {
		case err != nil:
			return host.Finding{}, err
		case restarted:
			command := "vgscan, lvs -a"
			if pool.Kind == op.ZFS {
				command = "zpool import"
			}
			advice := fmt.Sprintf("the node may have restarted since, and failed to find the pool: "+
				"check on node %s whether the pool is still on its disks (%s): %s",
				p.Attempt.Node, strings.Join(p.Before.Pool.Members, ", "), command)
			return newFinding(op.EffectUnknown, nil, gone, said, advice), nil
		}
	}

	if !config && !disks {
		return newFinding(op.EffectDone, nil, gone+", and no more than that was asked for", said), nil
	}

	p.note(host.LooksDamaged, "the pool is gone, but its clean-up may be unfinished")
	reasons := []string{gone + ": what was on it is gone", said}
	if config {
		left, err := p.Host.StoragesOn(ctx, p.Attempt.Node, pool)
		switch {
		case err != nil:
			reasons = append(reasons, "writ can't check whether storages are still defined on it: "+err.Error())
		case len(left) > 0:
			reasons = append(reasons, "storages are still defined on it, remove them: "+strings.Join(left, ", "))
		default:
			reasons = append(reasons, "no storage is defined on it any more")
		}
	}

	if disks {
		reasons = append(reasons,
			fmt.Sprintf("it is not known whether its disks were wiped (%s): "+
				"look at them on node %s (wipefs -n), and wipe what is not blank",
				strings.Join(p.Before.Pool.Members, ", "), p.Attempt.Node))
	}
	return newFinding(op.EffectPartial, nil, reasons...), nil
}

// poolRemains decides about an unchanged pool whose task isn't known to have succeeded.
func poolRemains(ctx context.Context, p *Probe, said string) (host.Finding, error) {
	pool := *p.Attempt.Target.Pool
	still := fmt.Sprintf("%s is there, with the same size and members", pool)
	orphan, proof, err := p.orphanProcesses(ctx)
	switch {
	case err != nil:
		return host.Finding{}, err
	case p.ExitStatus == "":
		return newFinding(op.EffectNone, nil, still, "no task of the attempt is known to have begun"), nil
	case pool.Kind == op.ZFS && api.MatchAny(zpoolFailed, p.ExitStatus):
		return newFinding(op.EffectPartial, nil, still+": nothing that was on it is lost", said,
			fmt.Sprintf("its import at the start of node %s may be disabled: systemctl enable zfs-import@%s.service",
				p.Attempt.Node, pool.Name),
			"some of its datasets may be unmounted: zfs mount -a"), nil
	}

	reasons := []string{still, said}
	for _, more := range []string{orphan.String(), proof} {
		if more != "" {
			reasons = append(reasons, more)
		}
	}
	f := newFinding(op.EffectUnknown, nil, append(reasons, poolCheckAdvice(ctx, p))...)
	f.MayStillAct = orphan.Exists()
	return f, nil
}

// poolCheckAdvice tells people what to check if a pool's removal has begun and the pool is still listed.
func poolCheckAdvice(ctx context.Context, p *Probe) string {
	pool, node := *p.Attempt.Target.Pool, p.Attempt.Node
	switch pool.Kind {
	case op.ZFS:
		return fmt.Sprintf("a pool is destroyed whole or not at all, but the host first disables its import at boot: "+
			"run zpool status %s, systemctl enable zfs-import@%s.service on node %s",
			pool.Name, pool.Name, node)
	case op.Directory:
		return fmt.Sprintf("what is on its disk is there, but it may be unmounted, "+
			"and not mounted at the start of node %s: look at %s%s and its mount unit",
			node, inventory.MountFolder, pool.Name)
	case op.LVM, op.LVMThin:
	}
	group := pool.VolumeGroup
	if pool.Kind == op.LVM {
		group = pool.Name
	}
	has := "writ can't read how many are left"
	if vg, err := p.Host.VolumeGroup(ctx, node, group); err == nil && vg != nil && vg.Volumes != nil {
		has = fmt.Sprintf("the group has %d now", *vg.Volumes)
	}
	return fmt.Sprintf("its volumes are removed one by one, and some may be gone: %s; lvs %s on node %s shows which",
		has, group, node)
}
