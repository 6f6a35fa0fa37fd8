//go:build slow || long

package ops

import (
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// Generated names and long VMIDs have the form of an id. Twenty digits are the id of an attempt.
func TestCommandsFindGuestWhoseNameLooksLikeAnID(t *testing.T) {
	for _, name := range []string{"3f2a9c1d", "3f2a9c1d7b4e3f2a9c1d"} {
		t.Run(name, func(t *testing.T) {
			withDestroy(t, "pve1", 1, func(t *testing.T, w *servicetest.World, destroy subject) {
				w.Sim.EditGuest(201, map[string]string{"name": name})
				id := string(getInto(w, destroy, "killed"))[:8]

				wantAll(t, statusText(w, name), id, "qemu 201")
				wantAll(t, writ(w, console.ExitOK, "ops", "show", name), id)
				wantAll(t, writ(w, console.ExitOK, "recovery", "show", name), id)
			})
		})
	}
}

func TestUnknownIDIsNotReportedAsUnknownGuest(t *testing.T) {
	withDestroy(t, "pve1", 1, func(t *testing.T, w *servicetest.World, destroy subject) {
		getInto(w, destroy, "killed")

		wantAll(t, statusText(w, "20270102"), "no such order")
		writ(w, console.ExitFailed, "ops", "show", "20270102")
		writ(w, console.ExitFailed, "recovery", "show", "20270102")
	})
}
