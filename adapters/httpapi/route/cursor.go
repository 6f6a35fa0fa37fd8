package route

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/projections"
)

// LedgerHeader is the response header of an export that names ledger and store, as <ledger id>:<store>. Appending a colon and a
// position makes a cursor.
const LedgerHeader = "Writ-Ledger"

// CursorText returns a cursor as ledger id, store and position. A position only has a meaning with the other
// two.
func (a *Routes) CursorText(c eventstore.Cursor) string {
	p, _ := c.Position()
	return fmt.Sprintf("%s:%d", a.HistoryText(p), p)
}

// HistoryText identifies the ledger, its store, and the history to which a position belongs. A restore uses positions a second time,
// so the store's name gets a suffix from there on.
func (a *Routes) HistoryText(p eventstore.Position) string {
	for _, fork := range slices.Backward(a.Forks) {
		if fork.Position <= p {
			return a.LedgerText() + historyMark + fork.History
		}
	}
	return a.LedgerText()
}

// historyMark separates the names of store and history. URLs needn't escape it.
const historyMark = "~"

// checkHistory rejects a position that a restore has lost. The first history has no name.
func (a *Routes) checkHistory(history string, p eventstore.Position) *Problem {
	next := 1 + slices.IndexFunc(a.Forks, func(f journal.Fork) bool { return f.History == history })
	var resume string
	switch {
	case history != "" && next == 0:
		resume = "start" // the record of where that history began is lost too
	case next < len(a.Forks) && p >= a.Forks[next].Position:
		resume = a.CursorText(eventstore.After(a.Forks[next].Position))
	default:
		return nil
	}
	lost := NewProblem(http.StatusPreconditionFailed, CursorLost,
		"the ledger was restored from a backup that lacks the event at this cursor: resume with from="+resume)
	lost.Resume = resume
	return lost
}

// LedgerText identifies the ledger and its store.
func (a *Routes) LedgerText() string {
	return fmt.Sprintf("%s:%s", a.Ledger.LedgerID(), a.StoreName)
}

// ReadCursor parses a cursor. It rejects those of another ledger or store. It also rejects those that a restore has lost, and those
// beyond the end: such a client has seen events that this ledger lacks.
func (a *Routes) ReadCursor(ctx context.Context, location, text string) (eventstore.Cursor, *Problem) {
	parts := strings.Split(text, ":")
	if len(parts) != 3 || parts[0] == "" || parts[1] == "" {
		return eventstore.Cursor{}, InvalidField(
			location, fmt.Errorf("not a cursor; expected <ledger id>:<store>:<position>, as in an event's id"),
		)
	}
	p, err := strconv.ParseUint(parts[2], 10, 64)
	if err != nil || parts[2] != strconv.FormatUint(p, 10) {
		return eventstore.Cursor{}, InvalidField(
			location, fmt.Errorf("the cursor's position must be a decimal number without sign or leading zeros"),
		)
	}

	store, history, _ := strings.Cut(parts[1], historyMark)
	if ledger := string(a.Ledger.LedgerID()); parts[0] != ledger || store != a.StoreName {
		return eventstore.Cursor{}, NewProblem(http.StatusPreconditionFailed, ForeignCursor, fmt.Sprintf(
			"the cursor belongs to ledger %s in store %s, but this is ledger %s in store %s: start again with from=start",
			Clip(parts[0]), Clip(parts[1]), ledger, a.StoreName))
	}

	if p == 0 {
		return eventstore.Cursor{}, nil
	}
	if lost := a.checkHistory(history, eventstore.Position(p)); lost != nil {
		return eventstore.Cursor{}, lost
	}

	at := eventstore.After(eventstore.Position(p))
	switch known, err := a.Reaches(ctx, at); {
	case err != nil:
		return eventstore.Cursor{}, a.Fault(ctx, "look up a cursor", err)
	case !known:
		return eventstore.Cursor{}, NewProblem(http.StatusPreconditionFailed, CursorAhead, fmt.Sprintf(
			"the ledger has no event at position %d, so it may be an old copy that lacks events. Check that before you continue", p))
	}
	return at, nil
}

// Reaches reports whether the ledger or a view has reached a cursor. Stores may skip positions.
func (a *Routes) Reaches(ctx context.Context, c eventstore.Cursor) (bool, error) {
	p, ok := c.Position()
	if !ok || p == 0 {
		return true, nil
	}
	if applied, ok := a.QueueLag().Applied.Position(); ok && p <= applied {
		return true, nil
	}
	_, err := a.Ledger.EventFrom(ctx, p)
	switch {
	case errors.Is(err, eventstore.ErrNoEvent):
		return false, nil
	case err != nil && !CorruptionObstacle(err).Exists():
		return false, err
	}
	return true, nil // a damaged event still exists
}

// AsOf returns the cursor that a view has reached.
func (a *Routes) AsOf(lag projections.Lag) string {
	if _, ok := lag.Applied.Position(); ok {
		return a.CursorText(lag.Applied)
	}
	return ""
}
