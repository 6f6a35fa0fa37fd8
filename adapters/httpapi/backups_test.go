package httpapi_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/op"
)

func TestBackupsLeaveOutGuestThatCannotBeRead(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) {
		c.Ops.PlanBackups = func(_ context.Context, vmid int) (op.Plan, error) {
			if vmid == 105 {
				return op.Plan{}, errors.New("its node is off")
			}
			return op.Plan{Remains: []op.PlanItem{{Kind: op.PlanBackup, Name: "local:backup/a"}}}, nil
		}
	})

	w := s.do(get("/v1/backups?vmid=105,106"))
	wantStatus(t, w, 200)
	if got := decode[ops.BackupList](t, w).Guests; len(got) != 1 || got[0].VMID != 106 || len(got[0].Backups) != 1 {
		t.Errorf("got %+v, want only 106, with its backup", got)
	}

	wantStatus(t, s.do(get("/v1/backups?vmid=106"+strings.Repeat(",106", 24))), 200)
	wantStatus(t, s.do(get("/v1/backups?vmid=106"+strings.Repeat(",106", 25))), 422)
	wantStatus(t, s.do(get("/v1/backups?vmid=106,0")), 422)
}
