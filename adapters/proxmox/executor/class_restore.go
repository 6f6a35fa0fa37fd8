package executor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// restoreDriver replaces a guest by a backup. The old guest is lost early, even if the restore fails.
func restoreDriver() *Driver {
	return &Driver{
		Class:   op.RestoreOverwrite,
		Observe: observeRestore,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			g := *in.Target.Guest
			query := url.Values{"vmid": {api.FormatVMID(g.VMID)}, "force": {"1"}}
			if in.Params.Storage != "" {
				query.Set("storage", in.Params.Storage)
			}
			if g.Type == op.LXC {
				query.Set("ostemplate", in.Params.Archive)
				query.Set("restore", "1")
			} else {
				query.Set("archive", in.Params.Archive)
			}

			setBool(query, "unique", in.Params.Unique)
			setBool(query, "start", in.Params.Start)
			setBool(query, "allow-identity-mismatch", in.Params.AllowIdentityMismatch)
			setOverrides(query, g.Type, in.Params)
			return op.Request{Method: http.MethodPost, Path: guestsPath(seen.Node, g.Type), Query: query.Encode()}
		},
		ExtraRights: archivedRights,
		Refusals:    beforeRestoreFork,
		Recheck: func(ctx context.Context, h *inventory.Cluster, t Attempt) error {
			if err := sameConfig(ctx, h, t); err != nil {
				return err
			}
			if op.OnBackupServer(t.Seen.Archive.ID) {
				// A slow server would outlast the last look, and its list adds nothing to the survey's. The id includes the time,
				// so it names no other backup. If the backup is gone by now, the host fails before it touches the guest.
				return nil
			}

			now, _, err := h.ReadVolume(ctx, t.Node, t.Seen.Archive.ID)
			if err == nil && now == nil {
				err = fmt.Errorf("the archive %s does not exist any more", t.Seen.Archive.ID)
			} else if err == nil && !sameAs(now, t.Seen.Archive) {
				err = fmt.Errorf("the archive %s is no longer the same", t.Seen.Archive.ID)
			}
			return err
		},
		Probe: withUnreadGuests(probeRestore),
	}
}

// setOverrides sets the bandwidth limit of a restore, and the settings that replace the backup's.
func setOverrides(query url.Values, typ op.GuestType, p op.Params) {
	for name, n := range map[string]*int{"bwlimit": p.BWLimit, "memory": p.Memory, "cores": p.Cores, "sockets": p.Sockets} {
		if n != nil {
			query.Set(name, strconv.Itoa(*n))
		}
	}
	setBool(query, "unprivileged", p.Unprivileged)
	switch {
	case p.GuestName == "":
	case typ == op.LXC:
		query.Set("hostname", p.GuestName)
	default:
		query.Set("name", p.GuestName)
	}
}

// guestsPath is where guests of a type are created on a node.
func guestsPath(node string, typ op.GuestType) string {
	return "/nodes/" + url.PathEscape(node) + "/" + string(typ)
}

// observeRestore reads the guest and the backup that replaces it.
func observeRestore(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	ctx = h.ReadOnce(ctx) // the old and the new disks share the check of a storage, which is slow while that is off
	seen, config, err := observeRemoval(ctx, h, a)
	if _, disksUnread := errors.AsType[*inventory.UnsettledError](err); disksUnread { // another storage wouldn't help
		return seen, fmt.Errorf("%w. If that lasts, restore to a free VMID", err)
	}
	if err != nil || !seen.Found {
		return seen, err
	}

	storage, _, _ := strings.Cut(a.Intent.Params.Archive, ":")
	seen.Archive, _, err = h.ReadVolumeAs(ctx, seen.Node, a.Intent.Params.Archive, inventory.ForRestore)
	if err != nil && !inventory.IsNoStorage(err, storage) {
		return op.Observed{}, fmt.Errorf("read the archive: %w", err)
	}
	if seen.Archive != nil && seen.Archive.Content != "backup" {
		return op.Observed{}, fmt.Errorf("read the archive: %s holds %s, not a backup", seen.Archive.ID,
			api.Clip(seen.Archive.Content))
	}
	if seen.Archive != nil && inventory.Unfinished(seen.Archive.ID, seen.Archive.Size) {
		return op.Observed{}, fmt.Errorf("read the archive: %s is not finished: "+
			"wait for the end of its backup, or choose another one", seen.Archive.ID)
	}

	if seen.Archive != nil {
		err = checkArchive(ctx, h, a, seen, config)
		if err != nil {
			return op.Observed{}, err
		}
	}

	err = inventory.ObserveForeignMemory(ctx, h, *a.Intent.Target.Guest, &seen)
	return seenOrUnsettled(a.Intent.Target, seen, err)
}

// beforeRestoreFork are the refusals before the guest is locked and a task starts (qemu-server API2/Qemu.pm#create_vm,
// pve-container API2/LXC.pm#create_vm).
func beforeRestoreFork(t Attempt) []api.Pattern {
	id := api.FormatVMID(t.Guest.VMID)
	return append(inventory.ActivationFailures(), api.WholeTexts(
		`cluster not ready - no quorum\?`,
		`storage '[^'\n]+' does not exist`,
		`volume '[^'\n]+' does not exist`,
		`can't find file '[^'\n]+'`,
		`missing privileges to access \S+`,
		badVolumeName,
		`unable to use volume [^\n]+ - content type needs to be 'backup'`,
		`unable to restore (?:VM|CT) `+id+` - (?:VM|CT) `+id+` already exists(?: on node '[A-Za-z0-9-]+')?`,
		`unable to restore (?:VM|CT) `+id+` - unable to record guest ID `+id+` as used[^\n]*`, // with next-id's unique
		`unable to restore (?:VM|CT) `+id+` - (?:VM|CT) is locked \([a-z-]+\)`,
		`unable to restore (?:VM|CT) `+id+` - protection mode enabled`,
		`unable to restore (?:VM|CT) `+id+` - can't lock file '[^'\n]+' - got timeout`,
		// A guest of the other kind, or on another node, has the VMID.
		`unable to restore (?:VM|CT) `+id+` - close \(rename\) atomic file `+
			`'/etc/pve/nodes/[A-Za-z0-9-]+/(?:qemu-server|lxc)/`+id+`\.conf' failed: File exists`,
		`CT `+id+` already exists on node '[A-Za-z0-9-]+'`,
		`VM `+id+` already exists on node '[A-Za-z0-9-]+'`,
		`can't overwrite running container`,
	)...)
}
