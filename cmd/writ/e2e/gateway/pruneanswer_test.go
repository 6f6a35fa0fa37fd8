//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/client"
)

func TestPruneThatNoRoleMayApproveIsRefusedAtOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "newer", Type: "dir", Path: "/mnt/newer", Content: []string{"backup"}})
		addBackups(w, 911, "newer", 3)

		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/newer/prunebackups?prune-backups=keep-last%3D1")
		if !strings.HasPrefix(a.Status, "400 ") || !strings.Contains(a.Status, "can't be asked to prune storage newer") {
			t.Errorf("got %+v, want a refusal that names the storage", a)
		}
		if n := countEvents(w, client.TypeOrdered); n != 0 {
			t.Errorf("got %d orders on record", n)
		}
	})
}
