package executor

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// protectDriver protects a backup. As with a guest's notes, the announced request has only the line that is added.
func protectDriver() *Driver {
	return &Driver{
		Class:   op.BackupProtect,
		Observe: observeVolume,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			line := fmt.Sprintf("Protected by writ (%.8s): "+
				"the policy only lets its guest be destroyed with this backup.", in.Params.SetAside)
			query := url.Values{"protected": {"1"}, "notes": {line}}
			return op.Request{
				Method: http.MethodPut, Path: inventory.VolumePath(seen.Node, in.Target.Volume), Query: query.Encode(),
			}
		},
		Complete:    addBackupNotes,
		ExtraRights: rightToExceedPins,
		Refusals:    func(Attempt) []api.Pattern { return beforeProtection },
		Recheck:     sameVolume,
		Probe:       probeProtection,
	}
}

// beforeProtection are the errors that come before the host protects a backup (pve-storage Storage.pm and DirPlugin.pm,
// update_volume_attribute). It may have written the notes by then.
var beforeProtection = api.WholeTexts(
	`The number of protected backups per guest is limited to \d+ on storage '[^'\n]+'`,
	`attribute '[a-z]+' is not supported for storage type '[^'\n]+'`,
	`unable to create protection file '[^\n]*`,
	`storage '[^'\n]+' does not exist`,
	// A backup server has refused, for example during a verification. The host only passes its status on.
	`4\d\d [A-Za-z ]+`,
	// The notes couldn't be written, and they come first (PBSPlugin.pm).
	`proxmox-backup-client failed: [^\n]*`,
	// The storage couldn't be activated.
	`[^\s:]+: error fetching datastores - [^\n]*`,
)

// rightToExceedPins returns the right without which the host's default limit would refuse the protection, if pins have used up
// that limit.
func rightToExceedPins(ctx context.Context, h *inventory.Cluster, t Attempt) ([]api.Right, error) {
	_, rows, err := h.ReadVolume(ctx, t.Node, t.Target.Volume)
	if err != nil {
		return nil, err
	}

	var protected []string
	for _, row := range rows {
		if bool(row.Protected) && op.ParseVolumeID(row.VolID).BackupOwner == t.Target.Owner() {
			protected = append(protected, row.VolID)
		}
	}
	if len(protected) < inventory.DefaultMaxProtected || h.CountPins(ctx, t.Node, protected) == 0 {
		return nil, nil
	}
	return []api.Right{{Object: "/storage/" + t.Target.Storage(), Privilege: "Datastore.Allocate"}}, nil
}

// addBackupNotes completes an announced request with the backup's notes.
func addBackupNotes(ctx context.Context, h *inventory.Cluster, t Attempt) (op.Request, error) {
	notes, err := h.BackupNotes(ctx, t.Node, t.Target.Volume)
	if err != nil {
		return op.Request{}, err
	}
	query, r := t.query(), t.Request
	if line := query.Get("notes"); !strings.Contains(notes, line) {
		notes = strings.TrimLeft(strings.TrimRight(notes, "\n")+"\n"+line, "\n")
	}
	query.Set("notes", notes)
	r.Query = query.Encode()
	return r, nil
}

// probeProtection decides by the storage's list. The host also confirms the call for a file that is gone.
func probeProtection(ctx context.Context, p *Probe) (host.Finding, error) {
	now, _, err := p.Host.ReadVolume(ctx, p.Attempt.Node, p.Attempt.Target.Volume)
	switch {
	case err != nil:
		return host.Finding{}, err
	case now == nil:
		return newFinding(op.EffectUnknown, nil, "the storage does not list the backup any more"), nil
	case now.Protected:
		return newFinding(op.EffectDone, nil, "the storage lists the backup as protected"), nil
	case p.taskSucceeded():
		return newFinding(op.EffectUnknown, nil, "the host has confirmed the change, yet the backup is not protected"), nil
	}
	return newFinding(op.EffectNone, nil, "the backup is not protected"), nil
}
