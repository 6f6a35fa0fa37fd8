package ops

import (
	"context"
	"fmt"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
)

// GuestBackups has the backups under one VMID.
type GuestBackups struct {
	VMID    int        `json:"vmid"`
	Backups []PlanItem `json:"backups" nullable:"false" doc:"The backups with its VMID, as in the plan of its destroy. An earlier guest may have had the VMID, so check their dates and notes."`
	Unknown []PlanGap  `json:"unknown" nullable:"false" doc:"What couldn't be read, and may have more backups."`
}

// A BackupList has the backups of several guests.
type BackupList struct {
	Guests []GuestBackups `json:"guests" nullable:"false" doc:"A VMID is listed even if no guest has it. It is left out if its guest couldn't be read in time, so its backups are unknown."`
}

type (
	backupsInput struct {
		route.Query

		VMIDs []int `query:"vmid" required:"true" nullable:"false" doc:"Up to 25 VMIDs, separated by commas."`
	}
	backupsOutput struct{ Body BackupList }
)

// maxBackupGuests fit into planTimeout, although the host opens a backup to show whose it is.
const maxBackupGuests = 25

func (a *api) registerBackups() {
	if a.PlanBackups == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-backups", Path: "/v1/backups", Summary: "List the backups of some guests",
		Description: "Unlike a plan, it reads no other guests. The guests of one call share the lists of the storages.",
	}, BackupList{}, "The backups of each guest.", map[int]string{
		503: "Too many plans are running, or the service is stopping.",
	}, route.ScopeRead), a.listBackups)
}

func (a *api) listBackups(ctx context.Context, in *backupsInput) (*backupsOutput, error) {
	if len(in.VMIDs) > maxBackupGuests {
		return nil, route.InvalidField("query.vmid",
			fmt.Errorf("%d VMIDs, but a call takes at most %d: split the list", len(in.VMIDs), maxBackupGuests))
	}

	for _, vmid := range in.VMIDs {
		if vmid < op.MinVMID || vmid > op.MaxVMID {
			return nil, route.InvalidField("query.vmid", fmt.Errorf("%d is no VMID: use a number from %d to %d", vmid, op.MinVMID, op.MaxVMID))
		}
	}

	ctx, end, busy := a.beginPlan(ctx)
	if busy != nil {
		return nil, busy
	}
	defer end()

	list := BackupList{Guests: []GuestBackups{}}
	for _, vmid := range in.VMIDs {
		found, err := a.PlanBackups(ctx, vmid)
		if ctx.Err() != nil {
			break
		}
		if err == nil {
			plan := PlanOf(found)
			list.Guests = append(list.Guests, GuestBackups{VMID: vmid, Backups: plan.Remains, Unknown: plan.Unknown})
		}
	}
	return &backupsOutput{Body: list}, nil
}
