//go:build slow || long

package service

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/domain/bin"
)

func TestGuestInHAGoesIntoRecycleBin(t *testing.T) {
	remove := func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.sim.SetHA(105, "stopped")
		spec := sitetest.Destroy105()
		_, err := s.service.Desk.Make(s.tb.Context(), loadCaller, spec)
		if err == nil || !strings.Contains(err.Error(), "remove it with purge") {
			s.tb.Fatalf("without purge: got %v, want a refusal that names it", err)
		}
		spec.Intent.Params.Purge = new(true)
		s.requestApproved(spec)
		s.wantState(bin.GuestStream(105), bin.StateWaiting, "")
		s.pass(2 * time.Second)
	}
	withDisks(t, "and is destroyed on its day", func(s *binSite) {
		remove(s)
		s.wantOnItsDay("")
	})
	withDisks(t, "and is kept if HA starts it", func(s *binSite) {
		remove(s)
		s.call("PUT", "/cluster/ha/resources/105", "state", "started")
		s.call("PUT", "/cluster/ha/resources/105", "state", "stopped")
		s.pass(diskUndo + 10*time.Second)
		s.wantState(bin.GuestStream(105), bin.StateKept, "")
	})
	withDisks(t, "and is held while HA may start it", func(s *binSite) {
		remove(s)
		s.sim.SetHA(105, "started")
		s.pass(diskUndo + 10*time.Second)
		s.wantState(bin.GuestStream(105), bin.StateDue, "")
	})
}
