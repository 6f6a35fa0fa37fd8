package executor

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// archivedRights returns the rights for the backup's storages, if the writ names none.
func archivedRights(ctx context.Context, h *inventory.Cluster, t Attempt) (rights []api.Right, _ error) {
	if t.orderedStorage() != "" {
		return nil, nil
	}
	archive, err := h.ReadArchiveAs(ctx, t.Node, t.archive(), inventory.ForRestore)
	if err != nil {
		return nil, fmt.Errorf("%w; order the restore with a storage", err)
	}
	for _, storage := range archive.Storages() {
		rights = append(rights, api.Right{Object: "/storage/" + storage, Privilege: "Datastore.AllocateSpace"})
	}
	return rights, nil
}

const lockTimeout = 15 * time.Second

// noteLeftLocked adds to the refusal of a restore how to unlock the guest, if the host had already locked it.
func noteLeftLocked(ctx context.Context, h *inventory.Cluster, t Attempt, refusal error) error {
	if t.Class != op.RestoreOverwrite || api.AsStatus(refusal) == nil {
		return refusal
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockTimeout)
	defer cancel()
	config, err := h.ReadConfig(ctx, t.Node, t.Guest)
	if err != nil || config.Seen.Lock != "create" || t.Seen.Lock == "create" {
		return refusal // the next attempt reports a lock, too
	}
	return fmt.Errorf("%w; the guest is whole, and the restore has left it locked (create): %s", refusal,
		unlockAdvice(t.Guest, t.Node))
}
