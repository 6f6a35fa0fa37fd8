//go:build slow || long

package gateway

import (
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestGatewayRecognisesWaitingDiskInAnySpelling(t *testing.T) {
	for name, newWorld := range map[string]func(*testing.T) *servicetest.World{
		"in the recycle bin": func(t *testing.T) *servicetest.World { t.Helper(); return servicetest.NewRecyclingWorld(t) },
		"for a later day":    func(t *testing.T) *servicetest.World { t.Helper(); return servicetest.NewWorld(t) },
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				const why, vm, container = "no other guest can get its disks", "/nodes/pve1/qemu/105/config", "/nodes/pve1/lxc/202/config"
				w := newWorld(t)
				w.Sim.AddStorage(pvesim.Storage{ID: "thin", Type: "lvmthin", Content: []string{"images"}})
				aMinuteAgo(w, func() {
					mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 201, Name: "db", Disks: []string{"thin:8"}})
				})
				makeWait(w, 201)
				attach := func(path, option string) string {
					key, value, _ := strings.Cut(option, "=")
					return w.Call(w.Gateway, "PUT", path, key+"="+url.QueryEscape(value)).Status
				}
				for option, path := range map[string]string{
					"scsi5=/dev/mapper/thin-vm--201--disk--0":                       vm,
					"scsi5=backup=0,file=/dev/mapper//thin-vm--201--disk--0":        vm,
					"virtio1=/dev/disk/by-id/dm-name-thin-vm--201--disk--0-part1":   vm,
					"sata0=/dev/thin/vm-201-disk-0/.":                               vm,
					"args=-drive file=/dev/mapper/thin-vm--201--disk--0,format=raw": vm,
					"mp0=/dev/mapper/thin-vm--201--disk--0,mp=/srv":                 container,
					"dev0=path=/dev/thin/vm-201-disk-0,mode=0660":                   container,
				} {
					if got := attach(path, option); !strings.Contains(got, why) {
						t.Errorf("%s: got %s", option, got)
					}
				}
				for _, option := range []string{
					"scsi5=/dev/mapper/other-vm--201--disk--0", "scsi5=/dev/disk/by-id/ata-DISK_201",
					"scsi5=thin:0,import-from=/dev/mapper/thin-vm--201--disk--0",
				} {
					if got := attach(vm, option); strings.Contains(got, why) {
						t.Errorf("%s isn't the waiting disk: got %s", option, got)
					}
				}
			})
		})
	}
}
