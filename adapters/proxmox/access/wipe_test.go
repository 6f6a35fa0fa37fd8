package access_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/op"
)

// A request needs a complete plan, so people must get one before the rights are granted.
func TestWipeCanBeRequestedBeforeItsRightsAreGranted(t *testing.T) {
	r, classes := proxmoxtest.NewClassRig(t, true), allClasses()
	classes[op.StorageWipe] = access.Reach{Guests: true, Withheld: true}
	r.SetUp(classes)
	in := r.OneOf(op.StorageWipe)
	p := r.Plan(in)
	if _, err := p.Digest(); err != nil || len(p.Obstacles) != 1 || !strings.Contains(p.Obstacles[0].Text, access.GrantWipeCommand) {
		t.Errorf("without the rights: got %q, %v", p.Obstacles, err)
	}
	r.SetUp(allClasses())
	if p := r.Plan(in); len(p.Obstacles) > 0 {
		t.Errorf("with the rights: got %q", p.Obstacles)
	}
	r.Order(in).Play().Want(t, "none", op.EffectDone)
}
