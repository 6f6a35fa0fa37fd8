package keeper

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// Findings returns the obstacle and the backup of [Keeper.ProgressOf].
//
// Deprecated: Use [Keeper.ProgressOf].
func (k *Keeper) Findings(ctx context.Context, g bin.Guest) (obstacle op.Obstacle, _ *bin.Backup) {
	p := k.ProgressOf(ctx, g)
	return p.Obstacle, p.Backup
}
