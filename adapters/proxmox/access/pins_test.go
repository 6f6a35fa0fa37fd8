package access_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/op"
)

var pinClasses = map[op.Class]access.Reach{op.BackupPin: {}, op.BackupUnpin: {}}

func TestSetupGrantsTheRightsToPinBackups(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.SetUp(map[op.Class]access.Reach{op.GuestDestroy: {Guests: true}})
	if err := r.Host.CheckPinRights(t.Context()); err == nil {
		t.Fatal("the rights to destroy guests are enough")
	}

	r.SetUp(map[op.Class]access.Reach{op.GuestDestroy: {Guests: true}, op.BackupPin: {}})
	if err := r.Host.CheckPinRights(t.Context()); err != nil {
		t.Fatal(err)
	}
	in := r.OneOf(op.BackupDelete)
	in.Class = op.BackupPin
	r.Order(in).Play().Want(t, "none", op.EffectDone)
}

func TestRightsToPinBackupsAreOptional(t *testing.T) {
	for _, mode := range []access.TokenMode{access.ModeAttempt, access.ModeShared} {
		for _, x := range access.Needs(mode, pinClasses) {
			if slices.Contains(x.Classes, op.BackupPin) && (x.Must || !x.Launch) {
				t.Errorf("%s: got %+v, want only optional rights of the service user", mode, x)
			}
		}
	}
}
