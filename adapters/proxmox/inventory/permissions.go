package inventory

import (
	"context"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// Permissions returns the API token's own privileges by object, or those on the object of a query. The value
// reports whether a privilege propagates.
func (h *Cluster) Permissions(ctx context.Context, query string) (map[string]map[string]api.Flag, error) {
	path := "/access/permissions" + query
	var byPath map[string]map[string]api.Flag
	if err := h.ReadCluster(ctx, path, &byPath); err != nil {
		return nil, err
	}
	return byPath, nil
}

// Rights returns the token's own privileges on one object.
func (h *Cluster) Rights(ctx context.Context, object string) (map[string]bool, error) {
	return h.token().rights(ctx, object)
}
