package inventory

import "context"

// GuestsByPool counts the guests in each resource pool that the token may see. Those of the pools inside it don't count.
func (cl *Cluster) GuestsByPool(ctx context.Context) (map[string]int, error) {
	var pools []struct {
		ID string `json:"poolid"`
	}
	if err := cl.ReadCluster(ctx, "/pools", &pools); err != nil {
		return nil, err
	}

	guests, err := listGuests[struct {
		Pool string `json:"pool"`
	}](ctx, cl)
	if err != nil {
		return nil, err
	}

	counts := make(map[string]int)
	for _, p := range pools {
		counts[p.ID] = 0
	}
	for _, g := range guests {
		if g.Pool != "" {
			counts[g.Pool]++
		}
	}
	return counts, nil
}
