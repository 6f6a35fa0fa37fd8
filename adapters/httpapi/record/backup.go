package record

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// backupTime is the timeout for copying and verifying a backup.
const backupTime = 6 * time.Hour

type backupInput struct {
	Body struct {
		Name string `json:"name,omitempty" maxLength:"64" pattern:"^[a-z0-9][a-z0-9._-]*$" doc:"The name of the backup's folder, inside the service's backup folder. Default: derived from the ledger's id and the time."`
	}
}

// A BackupMade describes a complete backup.
type BackupMade struct {
	Path     string    `json:"path" doc:"The backup's path on the service's machine."`
	Ledger   string    `json:"ledger" doc:"The ledger's id."`
	Position uint64    `json:"position" doc:"The position of the last event in the backup."`
	At       time.Time `json:"at" doc:"When the backup finished."`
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
	}, BackupMade{}, map[int]string{200: "The backup is complete."}, map[int]string{503: "The backup failed, and its files were removed."},
		route.ScopeBackup), a.backup)
}

func (a *api) backup(ctx context.Context, in *backupInput) (*backupOutput, error) {
	ctx, cancel := context.WithTimeout(ctx, backupTime)
	defer cancel()
	made, err := a.Backup(ctx, in.Body.Name)
	if err != nil {
		a.Log.Error("backup failed", "err", err)
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "the backup failed: "+route.Clip(err.Error()))
	}
	a.Log.Info("backup made", "dir", made.Path, "position", made.Position)
	return &backupOutput{Body: made}, nil
}

type rebuildInput struct {
	Body struct {
		View string `json:"view" enum:"appliedkeys,attempts,guests,keys,orders,recoveryqueue,refusals,requests,seal,status,stories,traces" doc:"The view to rebuild."`
	}
}

// A Rebuild confirms that a rebuild has started.
type Rebuild struct {
	View string `json:"view" enum:"appliedkeys,attempts,guests,keys,orders,recoveryqueue,refusals,requests,seal,status,stories,traces" doc:"The view that is being rebuilt."`
}

type rebuildOutput struct{ Body Rebuild }

func (a *api) registerRebuild() {
	if a.Rebuild == nil {
		return
	}
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "rebuild-view", Path: "/v1/store/rebuild-view", Summary: "Rebuild a view", DefaultStatus: http.StatusAccepted,
		Description: "Clears the view and builds it from the whole ledger. " +
			"Until that is done, its lists are incomplete and caught_up is false. GET /v1/projections shows the progress.",
	}, Rebuild{}, map[int]string{202: "The rebuild has started, or is about to."}, map[int]string{
		409: "The views are damaged on disk, which only a stopped service can repair. Nothing was cleared.",
	}, route.ScopeBackup), a.rebuildView)
}

func (a *api) rebuildView(ctx context.Context, in *rebuildInput) (*rebuildOutput, error) {
	if a.CheckRebuild != nil {
		if err := a.CheckRebuild(ctx); err != nil {
			return nil, route.NewProblem(http.StatusConflict, route.Conflict, err.Error())
		}
	}

	a.Rebuild(in.Body.View)
	return &rebuildOutput{Body: Rebuild{View: in.Body.View}}, nil
}
