//go:build slow || long

package installations

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/clocktest"
)

func TestOverdueOrderRaisesOneAlarmDespiteTakeover(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		w.must(w.call(clicker, http.MethodDelete, w.newRotator(pvesim.QEMU, 300, false).guest.path(), "", nil))
		clocktest.Pass(time.Minute)
		var open struct{ Requests []struct{ Nonce string } }
		w.ask(&open, "requests --guest 300")
		w.execute(alice, "approve --yes", open.Requests[0].Nonce, "--key", w.keys[alice])
		clocktest.Pass(time.Minute)
		w.Sim.EditStorage(storage, func(s *pvesim.Storage) { s.Offline = true })
		clocktest.Pass(shortUndo + 10*time.Minute)
		w.kill(w.at)
		w.startAll()
		clocktest.Pass(10 * time.Minute)
		w.mu.Lock()
		defer w.mu.Unlock()
		var heard []string
		for _, n := range w.notices {
			if strings.Contains(n.text, "overdue") {
				heard = append(heard, n.text)
			}
		}
		if len(heard) != 1 {
			w.T.Errorf("got %q, want one alarm and no all-clear", heard)
		}
	})
}
