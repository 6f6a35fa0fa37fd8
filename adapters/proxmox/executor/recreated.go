package executor

import (
	"context"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// observeRecreation sets seen.Recreated, if the attempt asks for that. Call it after the container was read, so that the tasks
// include the one that has created it.
func observeRecreation(ctx context.Context, h *inventory.Cluster, a host.Attempt, seen *op.Observed) (err error) {
	if a.SameSince.IsZero() || !seen.Found || seen.Type != op.LXC {
		return nil
	}

	order := inventory.ContainerOrder{Target: a.Intent.Target, At: a.SameSince, IsOwn: func(u api.UPID) bool {
		return a.Nonce != "" && strings.Contains(u.User, "!"+access.TokenPrefix(a.Nonce))
	}}
	seen.Recreated, err = h.RecreatedContainer(api.ReadAgain(ctx), order, seen.Node)
	if err != nil {
		return fmt.Errorf("read whether %s is still the container that was ordered: %w", a.Intent.Target, err)
	}
	return nil
}
