package standing_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

// A haltedEngine reports that its instance has halted, and knows no leader.
type haltedEngine struct{ standing.Engine }

func (haltedEngine) Leadership() engine.LeadershipStatus {
	return engine.LeadershipStatus{Suspended: errors.New("an old copy")}
}

// A caller that hears "not the leader" tries again, but only people can end a halt.
func TestDeskSaysThatItsInstanceHasHalted(t *testing.T) {
	in(t, func(s *site) {
		who := journal.Identity{Site: standingtest.Site(), Instance: "node-a"}
		book := standing.NewBook(s.Store, clocktest.Clock{})
		desk := standing.NewDesk(
			who, s.Store, clocktest.Clock{}, s.Policies, haltedEngine{s.Engine}, s.Host, book, requesttest.HealthyService{},
		)

		_, addErr := desk.Add(s.t.Context(), "laptop", "", standingtest.Sign(s.t, s.Order()))
		_, orderErr := desk.Order(s.t.Context(), s.guest(105))

		for call, err := range map[string]error{"Add": addErr, "Order": orderErr} {
			got, ok := errors.AsType[*standing.UnavailableError](err)
			if !ok || !got.Halted || !strings.Contains(got.Why, "an old copy") {
				s.t.Errorf("%s: got %#v, want that the instance has halted, and why", call, err)
			}
		}
		if n := len(s.Host.Launches()); n != 0 {
			s.t.Errorf("%d calls have reached the host, want none", n)
		}
	})
}
