package inventory

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// Version asks the front node for its version. It is the cheapest call that needs a valid token.
func (cl *Cluster) Version(ctx context.Context) (*api.Version, error) {
	v, err := cl.Typed().Version(ctx)
	if err == nil && v.Version == "" {
		return nil, errors.New("GET /version: the answer holds no version, is this Proxmox VE?")
	}
	return v, err
}
