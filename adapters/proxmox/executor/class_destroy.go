package executor

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// destroyDriver removes a guest with all of its own volumes.
func destroyDriver() *Driver {
	return &Driver{
		Class:   op.GuestDestroy,
		Observe: observeDestroy,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			query := make(url.Values)
			setBool(query, "purge", in.Params.Purge)
			setBool(query, "force", in.Params.Force)
			setBool(query, "destroy-unreferenced-disks", in.Params.DestroyUnreferencedDisks)
			return op.Request{Method: http.MethodDelete, Path: api.GuestPath(seen.Node, *in.Target.Guest), Query: query.Encode()}
		},
		Refusals: beforeDestroyFork,
		NoEffect: destroyTaskTexts,
		Recheck:  sameConfig,
		Probe:    withUnreadGuests(probeDestroy),
	}
}

// observeDestroy is observeRemoval. It also reads the HA resource and the replication jobs, with which the host refuses to destroy
// the guest without purge (qemu-server API2/Qemu.pm#destroy_vm, pve-container API2/LXC.pm#destroy_vm).
func observeDestroy(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	seen, _, err := observeRemoval(ctx, h, a)
	if err != nil || !seen.Found {
		return seen, err
	}

	if err := inventory.RequireActiveStorages(ctx, h, &seen); err != nil {
		return op.Observed{}, fmt.Errorf("read the storages of %s: %w", a.Intent.Target, err)
	}
	if seen.HAIgnored, err = h.IsIgnoredByHA(ctx, seen.VMID); err != nil {
		return op.Observed{}, fmt.Errorf("look for an HA resource of %s: %w", a.Intent.Target, err)
	}
	if mayHaveWaited := seen.Protection || a.Planned; mayHaveWaited {
		if seen.Successors, err = h.SameSDNAddress(ctx, seen, a.Skip); err != nil {
			return op.Observed{}, fmt.Errorf("look for guests with a MAC address of %s: %w", a.Intent.Target, err)
		}
	}

	if purge := a.Intent.Params.Purge; purge != nil && *purge {
		return seen, nil
	}
	jobs, err := h.ReplicationJobs(ctx, seen.VMID)
	if err != nil {
		return op.Observed{}, fmt.Errorf("look for replication jobs of %s: %w", a.Intent.Target, err)
	}
	for _, job := range jobs {
		seen.Replication = append(seen.Replication, job.String())
	}
	return seen, nil
}

// sameConfig reads the guest once more: in the last look, and after the attempt's token got its right. The host removes
// that right with the guest (pve-access-control AccessControl.pm#remove_vm_access). So if this is still the announced
// guest, the token can't act on the VMID's next one. A restore over the guest keeps the right, so the launch must be quick.
func sameConfig(ctx context.Context, h *inventory.Cluster, t Attempt) error {
	digest, err := h.ReadDigest(ctx, t.Node, t.Guest)
	if err != nil {
		return err
	}
	if digest != t.Seen.Digest {
		return fmt.Errorf("the configuration of %s %d has changed: digest %s, it was %s",
			t.Guest.Type, t.Guest.VMID, digest, api.Clip(t.Seen.Digest))
	}
	return nil
}

// beforeDestroyFork are the refusals before a task starts (qemu-server API2/Qemu.pm#destroy_vm, pve-container
// API2/LXC.pm#destroy_vm). If the configuration doesn't exist on this node, the guest may be on another one.
func beforeDestroyFork(a Attempt) []api.Pattern {
	id := api.FormatVMID(a.Guest.VMID)
	texts := []string{
		regexp.QuoteMeta(inventory.NoConfigText(a.Node, a.Guest)),
		`There is a replication job '[^'\n]*' for guest '` + id + `' - Please remove that first\.`,
		`unable to destroy (?:VM|CT) ` + id + ` - unable to record guest ID ` + id + ` as used[^\n]*`, // since 9.3, with next-id's unique
	}
	switch a.Guest.Type {
	case op.QEMU:
		texts = append(texts,
			`can't remove VM `+id+` - protection mode enabled`,
			`VM `+id+` is running - destroy failed`,
			`unable to remove VM `+id+` - used in HA resources and purge parameter not set\.`)
	case op.LXC:
		texts = append(texts,
			`can't remove CT `+id+` - protection mode enabled`,
			`unable to destroy CT `+id+` - container is running`,
			`unable to remove CT `+id+` - used in HA resources and purge parameter not set\.`,
			`CT is locked \([a-z-]+\)`)
	}
	return api.WholeTexts(texts...)
}

// destroyTaskTexts are the errors of tasks that failed before any change (the same methods, and qemu-server
// QemuServer.pm#destroy_vm). The task locks the configuration once, and stops a container only after these checks. At most it
// has removed fleecing images that a crashed backup left behind, which hold nothing that can be restored.
//
// The error for a container's volume with linked clones isn't among them: it differs from a machine's in one letter, and comes
// after other volumes are gone.
var destroyTaskTexts = api.WholeTexts(
	`Configuration file 'nodes/[A-Za-z0-9-]+/(?:qemu-server|lxc)/[0-9]+\.conf' does not exist`,
	`can't remove (?:VM|CT) [0-9]+ - protection mode enabled`,
	`unable to remove (?:VM|CT) [0-9]+ - used in HA resources and purge parameter not set\.`,
	`There is a replication job '[^'\n]*' for guest '[0-9]+' - Please remove that first\.`,
	`VM [0-9]+ is running - destroy failed`,
	`unable to destroy CT [0-9]+ - container is running`,
	`(?:VM|CT) is locked \([a-z-]+\)`,
	`base volume '[^'\n]*' is still in use by linked cloned`,
	`can't lock file '/var/lock/qemu-server/lock-[0-9]+\.conf' - got timeout`,
	`can't lock file '/run/lock/lxc/pve-config-[0-9]+\.lock' - got timeout`,
)
