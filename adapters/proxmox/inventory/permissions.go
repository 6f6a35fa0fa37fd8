package inventory

import "context"

// Rights returns the token's own privileges on one object.
func (h *Cluster) Rights(ctx context.Context, object string) (map[string]bool, error) {
	return h.token().rights(ctx, object)
}
