package inventory

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A guest's file has one section for its options, and further ones for snapshots and pending changes. Its digest is a hash of all of
// them. So what is true of one digest stays true, and a fresh read of the digest is as good as reading the sections again.

// maxDigests limits how many guests' digests are remembered.
const maxDigests = 20_000

// HasOneSection reports whether a configuration is known to have neither snapshots nor pending changes. It sends nothing.
func (cl *Cluster) HasOneSection(seen op.Observed) bool {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	return seen.Digest != "" && cl.oneSection[seen.VMID] == seen.Digest
}

// readSections finds out whether a configuration has one section. Only answers that name its digest prove that.
func (cl *Cluster) readSections(ctx context.Context, g op.Guest, seen op.Observed) error {
	if cl.HasOneSection(seen) {
		return nil
	}

	var options []pendingRow
	var snapshots []Snapshot
	err := Together(
		func() error { return cl.ReadNode(ctx, seen.Node, api.GuestPath(seen.Node, g)+"/snapshot", &snapshots) },
		func() error { return cl.ReadNode(ctx, seen.Node, api.GuestPath(seen.Node, g)+"/pending", &options) },
	)
	if IsPrivilegeError(err) {
		return nil // such as for a container with environment variables, which the service user reads
	}

	namesDigest := func(row pendingRow) bool { return row.Key == "digest" && string(row.Value) == `"`+seen.Digest+`"` }
	noChanges := slices.ContainsFunc(options, namesDigest) && !slices.ContainsFunc(options, pendingRow.changes)
	noSnapshots := len(snapshots) == 1 && snapshots[0].Name == currentEntry && snapshots[0].Digest == seen.Digest
	if err != nil || !noChanges || !noSnapshots {
		return err
	}

	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.oneSection == nil || len(cl.oneSection) >= maxDigests {
		cl.oneSection = make(map[int]string)
	}
	cl.oneSection[seen.VMID] = seen.Digest
	return nil
}
