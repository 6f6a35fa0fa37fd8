package request

import (
	"context"

	"github.com/writ-pve/writ/domain/op"
)

// Nonces is List for a caller that may see all requests, and needn't read them. The list lags behind their ops.
func (d *Desk) Nonces(ctx context.Context, q Query) (page []op.Nonce, next string, err error) {
	return d.cfg.Requests.List(ctx, "", q, d.position())
}
