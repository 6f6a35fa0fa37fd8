package inventory_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func TestPlanTellsHowToAddIdentity(t *testing.T) {
	const secret = "serial=c2VjcmV0,base64=1"
	for name, tt := range map[string]struct {
		kind   pvesim.Kind
		class  op.Class
		config map[string]string
		lacks  bool
	}{
		"nothing at all": {
			pvesim.QEMU, op.GuestDestroy, map[string]string{"smbios1": "", "vmgenid": "", "net0": "", "meta": ""}, true,
		},
		"only a serial number": {
			pvesim.QEMU, op.GuestStop, map[string]string{"smbios1": secret, "vmgenid": "0", "net0": "", "meta": ""}, true,
		},
		"a creation time":          {pvesim.QEMU, op.GuestDestroy, map[string]string{"smbios1": secret, "vmgenid": "0", "net0": ""}, false},
		"a UUID":                   {pvesim.QEMU, op.GuestDestroy, map[string]string{"vmgenid": "", "net0": ""}, false},
		"a generation id":          {pvesim.QEMU, op.GuestDestroy, map[string]string{"smbios1": secret, "net0": ""}, false},
		"a MAC address":            {pvesim.QEMU, op.GuestDestroy, map[string]string{"smbios1": secret, "vmgenid": ""}, false},
		"nothing is signed for it": {pvesim.QEMU, op.GuestStart, map[string]string{"smbios1": "", "vmgenid": "", "net0": ""}, false},
		"a container":              {pvesim.LXC, op.GuestDestroy, map[string]string{"net0": ""}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Guest(tt.kind)
			r.Sim.EditGuest(107, tt.config)
			p, err := r.Host.Plan(t.Context(), proxmoxtest.GuestIntent(tt.class, tt.kind))
			if err != nil {
				t.Fatal(err)
			}
			told := p.Obstacles.String()
			if strings.Contains(told, ": qm set 107 --vmgenid 1") != tt.lacks || strings.Contains(told, "c2VjcmV0") {
				t.Errorf("got %q, want the command: %t, and no serial number", told, tt.lacks)
			}
		})
	}
}

func TestErrorsQuoteNoConfiguration(t *testing.T) {
	for name, f := range map[string]cluster.Fault{
		"a malformed UUID":     {Status: 200, Body: `{"data":{"digest":"` + strings.Repeat("0a", 20) + `","smbios1":"uuid=hunter2"}}`},
		"a malformed meta":     {Status: 200, Body: `{"data":{"digest":"` + strings.Repeat("0a", 20) + `","meta":"ctime=hunter2"}}`},
		"an answer is cut off": {Status: 200, Body: `{"data":{"description":"hunter2","dig`},
		"a line is damaged":    {Status: 500, Reason: "vm 107 - unable to parse config: password hunter2"},
		"a command line": {
			Status: 500, Reason: "start failed: command '/usr/bin/kvm -id 107 -smbios 'type=1,serial=hunter2'' failed: got timeout",
		},
		"one option": {Status: 500, Reason: "kvm: -smbios type=1,serial=hunter2,x: Invalid parameter"},
		"a cut command line": {
			Status: 500, Reason: "start failed: command '/usr/bin/taskset --cpu-list 1 /usr/bin/kvm -fw_cfg string=hunter2 -m",
		},
	} {
		r := proxmoxtest.NewRig(t)
		r.Guest(pvesim.QEMU)
		f.Kind, f.Path, f.Times = cluster.FaultAnswer, proxmoxtest.GuestPath+"/config", -1
		r.Fault(f)
		_, _, err := r.Host.ReadGuestConfig(t.Context(), proxmoxtest.Target(op.QEMU, 107))
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the secret", name, err)
		}
	}
}
