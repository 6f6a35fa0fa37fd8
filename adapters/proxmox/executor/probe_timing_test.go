package executor_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// After a success, the time of its task must show what the host's state can't.
func TestWhatOnlyTimeTells(t *testing.T) {
	destroy := op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.QEMU, 107)}
	t.Run("a guest", func(t *testing.T) {
		proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
			r.Guest(pvesim.QEMU)
			o := r.Order(destroy)
			seen, err := o.X.Observe(t.Context(), o.A)
			if age := time.Now().Unix() - seen.NodeTime; err != nil || age < 0 || age > 60 {
				t.Errorf("the look is dated %d s ago, want it now (error %v)", age, err)
			}
			o.Play().Want(t, "none", op.EffectDone)
			if f := o.AgedProbe(); f.IdentityUnproven == r.Own {
				t.Errorf("by time alone: got %v, want %v: %+v", f.IdentityUnproven, !r.Own, f)
			}
		})
	})
	// The attempt's token shows when the target was read again.
	for name, launched := range map[string]bool{
		"a guest that was restored over": false, "a guest that was restored over once the token was made": true,
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(pvesim.QEMU)
			archive := r.Backup(107)
			o := r.Order(destroy)
			if launched {
				o.Play().Want(t, "none", op.EffectDone)
			}
			r.Sim.AddUser("boss@pve", "")
			r.Sim.Grant("/", "boss@pve", "Administrator", true)
			secret, err := r.Sim.AddToken("boss@pve!t", pvesim.Token{})
			if err != nil {
				t.Fatal(err)
			}
			answer := r.Sim.Do(t.Context(), pvesim.Request{
				Node: "pve1", Method: "POST", Path: "/api2/json/nodes/pve1/qemu",
				Query:  url.Values{"vmid": {"107"}, "archive": {archive}, "force": {"1"}, "storage": {"local-lvm"}}.Encode(),
				Header: map[string][]string{"Authorization": {"PVEAPIToken=boss@pve!t=" + secret}},
			})
			if answer.Status != 200 {
				t.Fatalf("restore: got %+v", answer)
			}
			r.Sim.DestroyGuest(107)
			f := o.AgedProbe()
			if f.Looked.IsZero() == launched || !f.IdentityUnproven ||
				!strings.Contains(strings.Join(f.Evidence.Reasons, "; "), ":qmrestore:107:boss@pve!t:") {
				t.Errorf("got %+v, want it known by time alone, and the restore named", f)
			}
		})
	}
	t.Run("a volume, whose token has a right on the storage", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		const volid = "local-lvm:vm-300-disk-0"
		r.Add(r.Sim.AddVolume(pvesim.Volume{VolID: volid, Node: "pve1", VMID: 300, Size: 1 << 30, Content: "images", Format: "raw"}))
		o := r.Order(op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: volid}})
		o.Play().Want(t, "none", op.EffectDone)
		if f := o.AgedProbe(); !f.IdentityUnproven || f.Looked.IsZero() {
			t.Errorf("got %+v, want it known by time alone, and when the target was looked at once more", f)
		}
	})
	t.Run("a guest that the op leaves", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, false)
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Running = true })
		o := r.Order(op.Intent{Class: op.GuestStop, Target: proxmoxtest.Target(op.QEMU, 107)})
		o.Play().Want(t, "none", op.EffectDone)
		if f := o.AgedProbe(); f.IdentityUnproven {
			t.Errorf("got %+v, want the guest told by its marks", f)
		}
	})
}
