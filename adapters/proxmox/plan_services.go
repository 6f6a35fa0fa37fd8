package proxmox

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// A destroy also removes entries outside the guest's configuration (pve-access-control
// AccessControl.pm#remove_vm_access, qemu-server API2/Qemu.pm#destroy_vm).

type (
	putItem func(op.PlanItem)
	putGap  func(what string, err error)
)

// memberships lists the guest's membership in a pool, and the ACL entries on its path.
func (x *planner) memberships(ctx context.Context, put putItem, failed putGap) {
	entries, err := x.acl(ctx)
	if err != nil {
		failed("entries of the access control list", err)
	}
	if pool, err := x.membership(ctx, entries); err != nil {
		failed("the guest's resource pool", err)
	} else if pool != "" {
		put(op.PlanItem{Kind: op.PlanMembership, Name: pool})
	}
	for _, e := range entries {
		_, token, _ := strings.Cut(e.Who, "!")
		// Entries of attempts' tokens are writ's own, and change with every attempt.
		isOfAttempt := e.Kind == "token" && api.AttemptTokenForm.MatchString(token)
		if e.Path != "/vms/"+api.FormatVMID(x.vmid()) || isOfAttempt {
			continue
		}
		put(op.PlanItem{Kind: op.PlanACL, Name: fmt.Sprintf("%s %s: %s", e.Kind, e.Who, e.Role)})
	}
}

// membership returns the guest's pool. The token must see all pools, because the host silently leaves out the others.
func (x *planner) membership(ctx context.Context, entries []access.Entry) (string, error) {
	var pools []string
	for _, e := range entries {
		if strings.HasPrefix(e.Path, "/pool/") && !slices.Contains(pools, e.Path) {
			pools = append(pools, e.Path)
		}
	}

	asked := append([]string{"/pool"}, pools...)
	if len(pools) > fewPools || api.HasRead(ctx, x.host.ActiveFront(ctx), inventory.AllRightsPath) {
		asked = []string{""} // all objects
	}

	held := make(map[string]api.Privileges)
	for _, object := range asked {
		more, err := x.host.Typed().Permissions(ctx, object)
		if err != nil {
			return "", err
		}
		maps.Copy(held, more)
	}

	if propagates, all := held["/pool"]["Pool.Audit"]; !all || !bool(propagates) {
		return "", fmt.Errorf("token %s does not see all pools, give it Pool.Audit on /pool, with propagate", x.host.TokenID)
	}
	for _, pool := range pools {
		if _, sees := held[pool]["Pool.Audit"]; !sees {
			return "", fmt.Errorf("token %s does not see all pools, give it Pool.Audit on %s", x.host.TokenID, pool)
		}
	}

	return x.host.PoolOf(ctx, *x.in.Target.Guest)
}

// acl returns the whole access control list. Without Sys.Audit on /access, the host silently leaves out entries
// (pve-access-control API2/ACL.pm#read_acl).
func (x *planner) acl(ctx context.Context) ([]access.Entry, error) {
	held, err := x.host.Rights(ctx, "/access")
	switch {
	case err != nil:
		return nil, err
	case !held["Sys.Audit"]:
		return nil, fmt.Errorf("token %s does not see all of them, give it Sys.Audit on /access", x.host.TokenID)
	}
	var a access.Access
	if err := access.ReadACL(ctx, x.host, &a); err != nil {
		return nil, err
	}
	return a.ACL, nil
}

// services lists the guest's replication jobs, backup jobs and HA resource, which a destroy only removes with purge.
func (x *planner) services(ctx context.Context, put putItem, failed putGap) {
	if err := x.replication(ctx, put); err != nil {
		failed("replication jobs", err)
	}
	if err := x.backupJobs(ctx, put); err != nil {
		failed("backup jobs", err)
	}
	if x.seen.HAManaged || x.seen.HAIgnored {
		put(op.PlanItem{Kind: op.PlanHA, Name: inventory.HAResourceID(*x.in.Target.Guest)})
	}
}

// addRemainingService lists a service that remains after a destroy without purge.
func (x *planner) addRemainingService(i op.PlanItem) {
	switch i.Kind { //nolint:exhaustive // HA is an obstacle anyway
	case op.PlanReplication:
		i.Note = "the host refuses the destroy while there is one: sign with purge, or remove it first"
	case op.PlanBackupJob:
		i.Note = cmp.Or(i.Note, "names the number, and so backs up the next guest that gets it")
	}
	x.addRemaining(i)
}

// addInherited lists an entry that remains after a restore. The VMID's entries then apply to the restored guest.
func (x *planner) addInherited(i op.PlanItem) {
	addNote(&i, "goes by the number, and so applies to what is restored")
	x.addRemaining(i)
}

func (x *planner) replication(ctx context.Context, put putItem) error {
	jobs, err := x.host.ReplicationJobs(ctx, x.vmid())
	for _, job := range jobs {
		put(op.PlanItem{Kind: op.PlanReplication, Name: job.String()})
	}
	return err
}

// backupJobs lists the jobs that include or exclude the guest by its VMID (pve-guest-common
// VZDump/Plugin.pm#remove_vmid_from_job).
func (x *planner) backupJobs(ctx context.Context, put putItem) error {
	const path = "/cluster/backup"
	var rows []struct {
		ID      string `json:"id"`
		VMIDs   string `json:"vmid"`
		Exclude string `json:"exclude"`
	}
	if err := x.host.ReadCluster(ctx, path, &rows); err != nil {
		return err
	}

	for _, row := range rows {
		named := access.SplitNames(row.VMIDs)
		i := op.PlanItem{Kind: op.PlanBackupJob, Name: row.ID}
		switch {
		case slices.Contains(named, api.FormatVMID(x.vmid())):
			if x.purges() && len(slices.Compact(named)) == 1 {
				// Losing the whole job changes the digest.
				i.Name, i.Note = row.ID+" as a whole", "the job itself, as it names no other guest"
			}
		case len(named) == 0 && slices.Contains(access.SplitNames(row.Exclude), api.FormatVMID(x.vmid())):
			i.Name, i.Note = "left out of "+row.ID, "the job leaves out this number, whichever guest has it"
		default:
			continue
		}
		put(i)
	}
	return nil
}
