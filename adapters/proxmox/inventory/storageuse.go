package inventory

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// A StorageUse says how full a storage is on a node, in bytes. Nodes report that every few seconds.
type StorageUse struct {
	Storage string     `json:"storage"`
	Node    string     `json:"node"`
	Status  string     `json:"status"`
	Shared  api.Flag   `json:"shared"`
	Used    api.Number `json:"disk"`
	Size    api.Number `json:"maxdisk"`
}

// StorageUses returns the available storages of all nodes, with one request.
func (cl *Cluster) StorageUses(ctx context.Context) ([]StorageUse, error) {
	var rows []StorageUse
	err := cl.ReadCluster(ctx, "/cluster/resources?type=storage", &rows)
	return slices.DeleteFunc(rows, func(u StorageUse) bool { return u.Status != "available" }), err
}

// ActiveStorages names each storage that a node can use, as node/storage. One that has gone off stays listed for five minutes.
func (cl *Cluster) ActiveStorages(ctx context.Context) (names []string, _ error) {
	uses, err := cl.StorageUses(ctx)
	for _, u := range uses {
		names = append(names, u.Node+"/"+u.Storage)
	}
	return names, err
}
