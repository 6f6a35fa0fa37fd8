//go:build slow || long

package browser

import (
	"log/slog"
	"net"
	"path"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/restore"
)

func TestPageSaysThatAnOrderMayHaveRunAfterTheBackup(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	open, failed := alice.asksWhy(105, "cleanup"), alice.asksWhy(106, "cleanup")
	s.Sim.PowerGuest(106, true)
	s.signs(failed, alice)
	alice.goes("#/op/" + path.Base(failed)) // a request's view could still be reading its plan when the service stops
	alice.sees("Check it yourself", "It can be repeated", "To run it again")

	s.Stop()
	store, err := ledger.Open(t.Context(), s.Conf, slog.New(slog.DiscardHandler))
	s.must(err)
	_, err = ledger.AcceptRollback(t.Context(), store, s.Conf, "disk lost", restore.Comparison{})
	s.must(err)
	s.must(store.Close())
	s.Listener, err = net.Listen("tcp", s.Listener.Addr().String())
	s.must(err)
	s.Start()

	for _, view := range []string{"request", "op"} {
		for _, order := range [][2]string{{open, "web-3"}, {failed, "cache-2"}} {
			alice.goes("#/" + view + "/" + path.Base(order[0]))
			alice.sees(order[1]+" may have been destroyed", "It may have run after the backup", "task history")
			alice.seesNo("It can be repeated", "To run it again")
		}
	}
}
