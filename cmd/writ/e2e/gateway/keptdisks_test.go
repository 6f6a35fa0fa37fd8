//go:build slow || long

package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
)

func TestKeepStrandsTheOwnerOfItsDiskAtOnce(t *testing.T) {
	const owned, unlisted = "local-lvm:vm-911-disk-0", "local-lvm:vm-911-disk-7"
	for name, c := range map[string]struct {
		disk string
		keep func(w *servicetest.World)
		want bin.State
	}{
		"by a person": {owned, func(w *servicetest.World) { w.Keep(105) }, bin.StateStranded},
		"while the host is down": {owned, func(w *servicetest.World) {
			bubbletest.CutHost(true)
			defer bubbletest.CutHost(false)
			w.Keep(105)
		}, bin.StateStranded},
		"by a start, and detached before writ notices": {owned, func(w *servicetest.World) {
			w.Call(w.Host, "PUT", "/nodes/pve1/qemu/105/config", "protection=0")
			w.Call(w.Host, "PUT", "/nodes/pve1/qemu/105/config", "delete=scsi1")
			w.Sim.PowerGuest(105, true)
			clocktest.Pass(2 * time.Minute)
		}, bin.StateStranded},
		"with a disk that was attached during the wait": {unlisted, func(w *servicetest.World) {
			w.Sim.EditGuest(105, map[string]string{"scsi2": owned + ",size=1G"})
			w.Keep(105)
		}, bin.StateStranded},
		"after a detach in the recycle bin": {owned, func(w *servicetest.World) {
			pageOf(w, "alice").do("PUT", "/nodes/pve1/qemu/105/config", "delete=scsi1")
			w.Keep(105)
		}, bin.StateWaiting},
		"with a disk that the owner's destroy leaves": {unlisted, func(w *servicetest.World) { w.Keep(105) }, bin.StateWaiting},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t)
				sitetest.NoError(t, w.Sim.AddVolume(pvesim.Volume{
					VolID: unlisted, Node: "pve1", VMID: 911, Size: 1 << 30, Content: "images", Format: "raw",
				}))
				w.Sim.EditGuest(105, map[string]string{"scsi1": fmt.Sprint(c.disk, ",size=1G")})
				w.Remove(105)
				w.Remove(911)

				c.keep(w)
				owner := sitetest.LoadWait(t, w.Service.Store, 911)
				if owner.State != c.want || strings.Contains(owner.Reason, "web-3 was kept, and uses "+owned) != (c.want == bin.StateStranded) {
					t.Errorf("the owner is %s (%s), want %s", owner.State, owner.Reason, c.want)
				}

				w.Keep(911)
				if owner := sitetest.LoadWait(t, w.Service.Store, 911); owner.State != bin.StateKept {
					t.Errorf("after its own keep, the owner is %s", owner.State)
				}
				w.WantSound()
			})
		})
	}
}
