package standing_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

// A lateClock is one that was set back.
type lateClock struct {
	clocktest.Clock

	by time.Duration
}

func (c lateClock) Now() time.Time { return c.Clock.Now().Add(-c.by) }

func (s *site) deskWith(clock journal.Clock, book *standing.Book) *standing.Desk {
	who := journal.Identity{Site: standingtest.Site(), Instance: "node-a"}
	return standing.NewDesk(who, s.Store, clock, s.Policies, s.Engine, s.Host, book, requesttest.HealthyService{})
}

// Limits still hold after the clock was set back, and people can stop programs.
func TestClockSetBack(t *testing.T) {
	in(t, func(s *site) {
		pass(time.Hour)
		s.want(s.guest(105), job.Succeeded, "")
		clock := lateClock{by: 30 * time.Minute}
		late := s.deskWith(clock, standing.NewBook(s.Store, clock))
		if _, err := late.Order(context.Background(), s.guest(106)); !errors.Is(err, standing.ErrNotCovered) {
			t.Errorf("got %v, want that people are asked", err)
		}
		if used, sent := s.used(), len(s.Host.Launches()); used != 1 || sent != 1 {
			t.Errorf("%d uses and %d requests, want one of each", used, sent)
		}
		if _, err := late.Freeze(context.Background(), "desk", "an incident"); err != nil {
			t.Errorf("freeze: %v", err)
		}
		if _, err := late.Void(context.Background(), "desk", s.order.Nonce, "not needed"); err != nil {
			t.Errorf("take the order back: %v", err)
		}
		s.want(s.guest(107), 0, "revoked")
	})
}

func TestOrderCountsAgainAfterAWrongClockIsCorrected(t *testing.T) {
	in(t, func(s *site) {
		clock := &lateClock{by: -10 * 365 * 24 * time.Hour}
		book := standing.NewBook(s.Store, clock)
		if _, err := book.History(context.Background(), s.order.Nonce); err != nil {
			t.Fatal(err)
		}
		clock.by = 0
		desk := s.deskWith(clock, book)
		if _, err := desk.Order(context.Background(), s.guest(105)); err != nil {
			t.Errorf("got %v, want the op covered", err)
		}
	})
}
