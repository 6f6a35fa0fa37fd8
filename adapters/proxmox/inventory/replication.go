package inventory

import (
	"cmp"
	"context"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// A ReplicationJob copies a guest's volumes to another node.
type ReplicationJob struct{ ID, Target string }

// String returns a text such as "105-0 to pve2".
func (j ReplicationJob) String() string { return api.Clip(j.ID) + " to " + api.Clip(j.Target) }

// ReplicationJobs returns the replication jobs of a guest.
func (cl *Cluster) ReplicationJobs(ctx context.Context, vmid int) ([]ReplicationJob, error) {
	var rows []struct {
		ID     string     `json:"id"`
		Guest  api.Number `json:"guest"`
		Target string     `json:"target"`
	}
	if err := cl.ReadCluster(ctx, "/cluster/replication", &rows); err != nil {
		return nil, err
	}
	var jobs []ReplicationJob
	for _, row := range rows {
		if int(row.Guest) == vmid {
			jobs = append(jobs, ReplicationJob{ID: row.ID, Target: row.Target})
		}
	}
	slices.SortFunc(jobs, func(a, b ReplicationJob) int { return cmp.Compare(a.String(), b.String()) })
	return jobs, nil
}
