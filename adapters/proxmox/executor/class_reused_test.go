package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/domain/op"
)

// The VMID's next guest has no identity while it is being created, so the probe must be repeated.
func TestProbeOfReusedVMID(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(kind)
			o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, kind))
			o.Play().Want(t, "none", op.EffectDone)
			r.Guest(kind)
			r.Sim.EditGuest(107, map[string]string{"smbios1": "", "vmgenid": "", "net0": "", "lock": "create"})
			f, err := o.X.Probe(t.Context(), o.L, "OK", nil)
			if err != nil || f.Evidence.Effect != op.EffectUnknown || !f.Transient {
				t.Errorf("while it is made: got %+v, %v, want it to pass", f, err)
			}
			r.Sim.DestroyGuest(107)
			r.Guest(kind)
			f, err = o.X.Probe(t.Context(), o.L, "OK", nil)
			if err != nil || f.Evidence.Effect != op.EffectDone || f.Transient {
				t.Errorf("once it is made: got %+v, %v, want the old one gone", f, err)
			}
		})
	}
}
