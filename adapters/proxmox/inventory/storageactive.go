package inventory

import (
	"context"
	"fmt"
	"net/url"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
)

// IsStorageActive asks a node whether it can use a storage for disks now.
//
// It never asks for the storage's status. For that, the host activates all storages, and waits seven seconds for each backup server
// that is off. Only a list by content skips the others (pve-storage Storage.pm#storage_info).
func (cl *Cluster) IsStorageActive(ctx context.Context, node, storage string) (bool, error) {
	if look := host.LookOf(ctx); look != nil {
		if _, active := look.Answers.Load(activeStorage{node, storage}); active {
			return true, nil
		}
	}

	path := "/nodes/" + url.PathEscape(node) + "/storage?content=images%2Crootdir"
	var rows []struct {
		Storage string    `json:"storage"`
		Active  *api.Flag `json:"active"`
	}
	err := cl.ReadNode(ctx, node, path, &rows)
	if err != nil { // any other storage may be the cause
		return cl.activates(ctx, node, storage)
	}

	for _, row := range rows {
		switch {
		case row.Storage != storage:
		case row.Active == nil:
			return false, fmt.Errorf("GET %s: the answer doesn't say whether storage %s is active", path, storage)
		default:
			return bool(*row.Active), nil
		}
	}
	return cl.activates(ctx, node, storage)
}

// activates is IsStorageActive for a storage that the node's list doesn't show, such as one with other content types. A list of
// its content activates only that storage, and with the highest VMID it opens no image.
func (cl *Cluster) activates(ctx context.Context, node, storage string) (bool, error) {
	err := cl.token().readBackups(ctx, backupRead{node, storage, contentPath(node, storage) + "?vmid=999999999", Optional}, new([]Volume))
	if e := api.AsStatus(err); e != nil && api.MatchAny(ActivationFailures(), e.Text()) {
		return false, nil
	}
	return err == nil, err
}

// ActivationFailures match the host's errors for a storage that is off (pve-storage Storage.pm#activate_storage, and its plugins).
func ActivationFailures() []api.Pattern {
	return api.WholeTexts(
		`storage '[^'\n]+' is disabled`,
		`storage '[^'\n]+' is not available on node '[^'\n]+'`,
		`storage '[^'\n]+' is not online`,
		`(?:unable to|could not) activate storage '(?s:.+)`,
		`mount error: (?s:.+)`,
	)
}

// CheckStorages returns why a node can't use some of the storages, and the names of those that couldn't be checked.
func (cl *Cluster) CheckStorages(ctx context.Context, node string, storages []string) (off, unchecked []string) {
	all, err := ReadStorages(ctx, cl)
	if err != nil {
		return nil, storages
	}

	for _, storage := range storages {
		why, err := all.unusable(ctx, node, storage)
		if err != nil {
			unchecked = append(unchecked, storage)
		} else if why.Exists() {
			off = append(off, why.String())
		}
	}
	return off, unchecked
}
