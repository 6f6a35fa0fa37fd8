package inventory

import "context"

// Rights returns the token's own privileges on one object.
func (cl *Cluster) Rights(ctx context.Context, object string) (map[string]bool, error) {
	return cl.token().rights(ctx, object)
}
