package change_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
)

func TestApprovedValuesShowWhatACallChangesRemovesOrMoves(t *testing.T) {
	for _, tt := range []struct{ call, form, old, want string }{
		{
			"PUT /cluster/backup/nightly", "prune-backups=keep-last%3D1", "prune-backups=keep-daily%3D30&schedule=daily",
			`prune-backups: "keep-daily=30" becomes "keep-last=1"`,
		},
		{
			"PUT /cluster/backup/nightly", "delete=prune-backups", "prune-backups=keep-all%3D1&storage-prune-backups=keep-last%3D2",
			`prune-backups: "keep-all=1" is removed; storage-prune-backups stays "keep-last=2"`,
		},
		{"DELETE /storage/nas", "", "server=192.0.2.9&type=nfs", `server was "192.0.2.9"; type was "nfs"`},
		{
			"POST /nodes/pve1/qemu/105/move_disk", "disk=scsi0&target-vmid=106", "scsi0=local-lvm%3Avm-105-disk-0",
			`disk: "scsi0"; target-vmid: "106"; scsi0 was "local-lvm:vm-105-disk-0"`,
		},
		{"POST /access/password", "password=secret", "", ""},
		{"", "", "", ""},
	} {
		values := change.ApprovedValues(op.Params{Call: tt.call, Form: tt.form, Old: tt.old})
		if got := strings.Join(values, "; "); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.call, got, tt.want)
		}
	}
}
