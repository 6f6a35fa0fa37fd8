package inventory

import (
	"context"
	"net/url"

	"github.com/writ-pve/writ/domain/retention"
)

// Shelf reads a guest's backups on a storage, with the retention that a backup on this node has by default. It lists no backups if
// that keeps all. Datastore.Audit is enough.
func (cl *Cluster) Shelf(ctx context.Context, node, storage string, vmid int) (retention.Shelf, error) {
	var defaults struct {
		Rule string `json:"prune-backups"`
	}
	path := "/nodes/" + url.PathEscape(node) + "/vzdump/defaults?storage=" + url.QueryEscape(storage)
	if err := cl.ReadNode(ctx, node, path, &defaults); err != nil {
		return retention.Shelf{}, err
	}
	shelf := retention.Shelf{Rule: defaults.Rule}
	if defaults.Rule == "" || defaults.Rule == "keep-all=1" {
		return shelf, nil
	}
	rows, err := cl.backupNames(ctx, node, storage, vmid)
	for _, row := range rows {
		b := retention.Backup{ID: row.VolID, Protected: bool(row.Protected)}
		if row.CTime != nil {
			b.Time = int64(*row.CTime)
		}
		shelf.Backups = append(shelf.Backups, b)
	}
	return shelf, err
}
