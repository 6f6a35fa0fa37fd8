package ops

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
	"github.com/writ-pve/writ/projections/status"
)

// GuestBackups has the backups under one VMID.
type GuestBackups struct {
	VMID    int        `json:"vmid"`
	Backups []PlanItem `json:"backups" nullable:"false" doc:"By order: the backups that are proven to be of the destroyed guest, and are dated before its destroy. By VMID: all backups with that VMID, whichever guest they are of."`
	Unknown []PlanGap  `json:"unknown" nullable:"false" doc:"What couldn't be read, and may have more backups."`

	Others  []PlanItem    `json:"others,omitzero" nullable:"false" doc:"Only by order: every other backup with the VMID, with the reason in its note. Unless its kind is other-backup, it may be of the destroyed guest."`
	Present *PresentGuest `json:"present_guest,omitempty" doc:"The guest that has the VMID now. Omitted if the service sees none."`
}

// A PresentGuest has a VMID now.
type PresentGuest struct {
	Type string `json:"type" enum:"qemu,lxc"`
	Name string `json:"name"`
}

func guestBackupsOf(vmid int, found op.Plan) GuestBackups {
	plan := PlanOf(found)
	v := GuestBackups{VMID: vmid, Backups: plan.Remains, Unknown: plan.Unknown}
	if g := found.Target.Guest; g != nil {
		v.Present = &PresentGuest{Type: string(g.Type), Name: found.Name}
	}
	return v
}

// A BackupList has the backups of several guests.
type BackupList struct {
	Guests []GuestBackups `json:"guests" nullable:"false" doc:"A VMID is listed even if no guest has it. It is left out if its guest couldn't be read in time, so its backups are unknown."`
}

type (
	backupsInput struct {
		route.Query

		VMIDs []int  `query:"vmid" nullable:"false" doc:"Up to 25 VMIDs, separated by commas. Give either this or order."`
		Order string `query:"order" maxLength:"128" doc:"The id of an order that has destroyed a guest. Use this for an erasure, because Proxmox VE reuses VMIDs."`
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
		409: "The order hasn't destroyed a guest.",
		503: "Too many plans are running, or the service is stopping. By order also: the host or the ledger can't be reached.",
	}, route.ScopeRead), a.listBackups)
}

func (a *api) listBackups(ctx context.Context, in *backupsInput) (*backupsOutput, error) {
	if (in.Order == "") == (len(in.VMIDs) == 0) {
		return nil, route.InvalidField("query.vmid", errors.New("give either vmid or order"))
	}
	if in.Order != "" {
		return a.listErasure(ctx, in.Order)
	}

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
			list.Guests = append(list.Guests, guestBackupsOf(vmid, found))
		}
	}
	return &backupsOutput{Body: list}, nil
}

// reasonNotDestroyed refuses the list for an order that has destroyed no guest.
const reasonNotDestroyed = "not-destroyed"

// listErasure lists the backups of the guest that an order has destroyed.
func (a *api) listErasure(ctx context.Context, id string) (*backupsOutput, error) {
	n, p := a.FindNonce(ctx, id)
	if p != nil {
		for i := range p.Errors {
			p.Errors[i].Location = "query.order"
		}
		return nil, p
	}
	o, err := journal.LoadOp(ctx, a.Ledger, a.Ledger.LedgerID(), n)
	if err != nil {
		return nil, a.Fault(ctx, "read an op", err)
	}
	if !o.Applied() || o.Started.Class != op.GuestDestroy {
		return nil, route.NewProblem(http.StatusConflict, reasonNotDestroyed, fmt.Sprintf("order %s hasn't destroyed a guest: "+
			"wait until it has succeeded, or name the order that has", n.Short()))
	}

	erasure := retention.Erasure{Guest: o.Launching.Observed.Identity(), DestroyedAt: o.Launching.At}
	if erasure.FreedAt, err = a.previousDestroy(ctx, erasure.Guest.VMID, erasure.DestroyedAt); err != nil {
		return nil, a.Fault(ctx, "list the earlier destroys", err)
	}

	ctx, end, busy := a.beginPlan(ctx)
	if busy != nil {
		return nil, busy
	}
	defer end()

	found, err := a.ListErasure(ctx, erasure)
	if err != nil {
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "can't list the backups: "+route.Clip(err.Error()))
	}

	guest := guestBackupsOf(erasure.Guest.VMID, found.Own)
	guest.Others = planItems(found.Others)
	return &backupsOutput{Body: BackupList{Guests: []GuestBackups{guest}}}, nil
}

// previousDestroy returns when the last destroy of a VMID before a time has succeeded; zero if none has.
func (a *api) previousDestroy(ctx context.Context, vmid int, before time.Time) (last time.Time, _ error) {
	if a.Status == nil {
		return last, errors.New("this service has no list of operations")
	}

	page, err := a.Status.List(ctx, status.Query{
		VMID: vmid, Class: op.GuestDestroy, States: []status.State{status.Succeeded}, Until: before,
		Current: true, Limit: status.MaxLimit,
	})
	for _, earlier := range page.Ops {
		if earlier.Since.Before(before) && earlier.Since.After(last) {
			last = earlier.Since
		}
	}
	return last, err
}
