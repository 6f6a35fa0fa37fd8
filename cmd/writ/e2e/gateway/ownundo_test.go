//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func keep105(w *servicetest.World, by string) {
	w.T.Helper()
	_, err := w.Service.Desk.Keep(w.T.Context(), request.Caller{Name: by, Voids: true}, op.Guest{Type: op.QEMU, VMID: 105}, "needed")
	sitetest.NoError(w.T, err)
}

func TestRemoveAfterOwnUndoAsksPeople(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		alice := pageOf(w, "ui-alice")
		w.AllowRemovals("ui-alice@pve", "14d")
		alice.clickRemove(105)
		keep105(w, "ui-alice")
		if r, _ := alice.clickRemove(105); r.StandingOrder != "" || r.Missing == "" {
			t.Errorf("got %s, want a request that needs approval", r.Document)
		}
		keep105(w, "ui-alice")
		keep105(w, "bob")
		if a := alice.call("DELETE", "/nodes/pve1/qemu/105", ""); !strings.Contains(a.Body, "refused by bob") {
			t.Errorf("after bob's keep: got %s", a.Body)
		}
		w.WantSound()
	})
}

func TestToolIsRefusedAfterItsUserUndoesItsCall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		w.Remove(105)
		keep105(w, "terraform")
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.HasPrefix(a.Status, "400 refused by terraform") {
			t.Errorf("got %+v", a)
		}
	})
}
