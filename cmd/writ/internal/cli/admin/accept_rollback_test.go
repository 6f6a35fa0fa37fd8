//go:build slow || long

package admin

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
)

// newHalf returns an interrupted move whose target has open views.
func newHalf(t *testing.T) (*move, *pebbleviews.Store) {
	m := newMove(t, targetKind{})
	m.runUntilClosing()
	views, err := pebbleviews.Open(m.to.Store.Views, pebbleviews.Options{Logger: quiet})
	must(t, err)
	return m, views
}

func (m *move) acceptHalf() (err error) {
	m.withTarget(func(l *ledger.Ledger) {
		_, err = m.app.acceptCopy(m.t.Context(), l, m.to, "the source is lost", restore.Comparison{}, true)
	})
	return err
}

func TestAcceptRollbackChangesNothingWhileServiceHoldsViews(t *testing.T) {
	m, views := newHalf(t)
	defer views.Close()
	before := m.snapshot()

	wantError(t, m.acceptHalf(), "another process holds the folder")

	if after := m.snapshot(); after != before {
		t.Errorf("got %s\nwant %s", after, before)
	}
}

func TestAcceptRollbackNoticesTakeoverDuringItsQuestion(t *testing.T) {
	m := newMove(t, targetKind{})
	for _, instance := range []string{"first", "second"} {
		check, err := watchTakeovers(t.Context(), m.source, "lab")
		must(t, err)
		must(t, check())

		_, err = leader.TakeOver(t.Context(), m.source, journal.Identity{Site: gate.Site{Agent: "lab"}, Instance: instance}, clock.System{})
		must(t, err)
		wantError(t, check(), "has taken over meanwhile")
	}
}

func TestHalfAndViewsStayUntilEarlierWritsAreVoid(t *testing.T) {
	m, views := newHalf(t)
	must(t, views.Close())
	m.withTarget(func(l *ledger.Ledger) { // the void can't follow an event without a chain
		broken := eventstore.Proposed{ID: eventstore.EventID{1}, Type: "Broken", Data: []byte("{}")}
		_, err := l.Append(t.Context(), op.LedgerStream, eventstore.NoStream(), broken)
		must(t, err)
	})

	wantError(t, m.acceptHalf(), "earlier writs may still be valid")

	m.want("open, lacks 0")
	if files.Missing(m.to.Store.Views) {
		t.Error("the views are deleted")
	}
}
