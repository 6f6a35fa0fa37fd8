package client_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

func TestRequestCommandHasClassAndParameters(t *testing.T) {
	for want, in := range map[string]op.Intent{
		"":                    {Class: op.GuestDestroy},
		" --purge":            {Class: op.GuestDestroy, Params: op.Params{Purge: new(true)}},
		" --class guest-stop": {Class: op.GuestStop},

		" --class guest-shutdown --timeout 90":                     {Class: op.GuestShutdown, Params: op.Params{Timeout: new(90)}},
		" --class snapshot-rollback --snapshot clean":              {Class: op.SnapshotRollback, Params: op.Params{Snapshot: "clean"}},
		" --class snapshot-rollback --start=false":                 {Class: op.SnapshotRollback, Params: op.Params{Start: new(false)}},
		` --class restore-overwrite --archive 'nas:backup/$(a b)'`: {Class: op.RestoreOverwrite, Params: op.Params{Archive: "nas:backup/$(a b)"}},
	} {
		in.Target.Guest = &op.Guest{Type: op.QEMU, VMID: 105}
		if got := client.RequestCommand(in); got != "writ request 105"+want {
			t.Errorf("got %q, want %q after the VMID", got, want)
		}
	}
}
