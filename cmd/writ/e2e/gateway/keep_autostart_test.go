//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// keepSays keeps machine 105, and returns what people read, and its configuration afterwards.
func keepSays(w *servicetest.World) (says, config string) {
	w.T.Helper()
	r, err := w.Service.Desk.Keep(w.T.Context(), request.Caller{Name: "bob", Voids: true}, op.Guest{Type: op.QEMU, VMID: 105}, "needed")
	if err != nil {
		w.T.Fatal(err)
	}
	return r.Wait.Why, string(w.Call(w.Host, "GET", "/nodes/pve1/qemu/105/config").Data)
}

func TestKeepLeavesAutostartOffIfSuccessorHasSameMAC(t *testing.T) {
	const mac = "BC:24:11:00:00:05"
	for name, c := range map[string]struct{ notes, successor string }{
		"same address":    {"", mac},
		"full notes":      {strings.Repeat("n", 8190), mac}, // without writ's line, only the ledger knows about the autostart
		"another address": {"", "BC:24:11:00:00:06"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t)
				w.Sim.EditGuest(105, map[string]string{"onboot": "1", "net0": "virtio=" + mac + ",bridge=vmbr0", "description": c.notes + "."})
				w.Remove(105)
				cloneGuest(w, 130)
				w.Sim.EditGuest(130, map[string]string{"name": "next", "net0": "virtio=" + c.successor + ",bridge=vmbr0"})
				says, config := keepSays(w)
				warns := strings.Contains(says, "next (qemu 130) has "+mac) && strings.Contains(says, "its autostart stays off")
				autostart := strings.Contains(config, `"onboot":1`)
				if same := c.successor == mac; warns != same || autostart == same || strings.Contains(config, "protection") {
					t.Errorf("autostart: %t; people read %q about %.300s", autostart, says, config)
				}
				w.WantSound()
			})
		})
	}
}

func TestKeepPrintsRepairForDeletedCloudInitFile(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		const file = "local:snippets/web-3.yaml"
		addFile(w, file)
		w.Sim.EditGuest(105, map[string]string{"cicustom": "user=" + file})
		w.Remove(105)
		w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local/content/"+file)
		w.Until("the file is gone", func() bool { return !hasVolume(w, file) })
		if says, _ := keepSays(w); !strings.Contains(says, file) || !strings.Contains(says, "qm set 105 --delete cicustom") {
			t.Errorf("people read %q", says)
		}
	})
}
