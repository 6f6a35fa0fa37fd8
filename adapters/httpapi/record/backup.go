package record

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// backupTime bounds a backup. It is copied, read and compared whole.
const backupTime = 6 * time.Hour

type backupInput struct {
	Body struct {
		Name string `json:"name,omitempty" maxLength:"64" pattern:"^[a-z0-9][a-z0-9._-]*$" doc:"The backup's folder, in the folder that the service keeps backups in. Left out: made from ledger and time."`
	}
}

// A BackupMade describes a complete backup.
type BackupMade struct {
	Path     string    `json:"path" doc:"Where it is, on the machine of the service."`
	Ledger   string    `json:"ledger" doc:"The ledger's id."`
	Position uint64    `json:"position" doc:"Of the last event in it."`
	At       time.Time `json:"at" doc:"When it was complete."`
}

type backupOutput struct{ Body BackupMade }

func (a *api) registerBackup() {
	if a.Backup == nil {
		return
	}
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "backup", Path: "/v1/store/backup", Summary: "Back up the ledger while it runs",
		Description: "Copies the ledger to a folder on the service's machine and verifies the copy. " +
			"Don't run a service on an old backup: it lacks the nonces that were spent since.",
	}, BackupMade{}, map[int]string{200: "It is complete."}, map[int]string{503: "It could not be made. Nothing of it is left."}, route.ScopeBackup), a.backup)
}

func (a *api) backup(ctx context.Context, in *backupInput) (*backupOutput, error) {
	ctx, cancel := context.WithTimeout(ctx, backupTime)
	defer cancel()
	made, err := a.Backup(ctx, in.Body.Name)
	if err != nil {
		a.Log.Error("a backup could not be made", "err", err)
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "no backup was made: "+route.Clip(err.Error()))
	}
	a.Log.Info("backup made", "dir", made.Path, "position", made.Position)
	return &backupOutput{Body: made}, nil
}

type rebuildInput struct {
	Body struct {
		View string `json:"view" enum:"appliedkeys,attempts,guests,recoveryqueue,requests,seal,status" doc:"Which view."`
	}
}

// A Rebuild says what was asked for.
type Rebuild struct {
	View string `json:"view" enum:"appliedkeys,attempts,guests,recoveryqueue,requests,seal,status" doc:"The view that is built again."`
}

type rebuildOutput struct{ Body Rebuild }

func (a *api) registerRebuild() {
	if a.Rebuild == nil {
		return
	}
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "rebuild-view", Path: "/v1/store/rebuild-view", Summary: "Rebuild a view", DefaultStatus: http.StatusAccepted,
		Description: "Clears the view and builds it from the whole ledger. Until that is done, its lists are incomplete and caught_up is false.",
	}, Rebuild{}, map[int]string{202: "It is being built, or will be in a moment."}, nil, route.ScopeBackup), a.rebuildView)
}

func (a *api) rebuildView(_ context.Context, in *rebuildInput) (*rebuildOutput, error) {
	a.Rebuild(in.Body.View)
	return &rebuildOutput{Body: Rebuild{View: in.Body.View}}, nil
}
