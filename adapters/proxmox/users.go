package proxmox

import "context"

// UserIDs lists the host's users, such as root@pam. The host leaves out those that the token may not audit.
func (h *Host) UserIDs(ctx context.Context) ([]string, error) {
	var rows []struct {
		ID string `json:"userid"`
	}
	if err := h.ReadCluster(ctx, "/access/users", &rows); err != nil {
		return nil, err
	}
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = row.ID
	}
	return ids, nil
}
