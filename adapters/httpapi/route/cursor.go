package route

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections"
)

// LedgerHeader names ledger and store in the head of an export, as <ledger id>:<store>. With
// a colon and a position of the export behind it, that is a cursor.
const LedgerHeader = "Writ-Ledger"

// CursorText returns a cursor as ledger id, store and position. A position only has a meaning with the other
// two.
func (a *Routes) CursorText(c eventstore.Cursor) string {
	p, _ := c.Position()
	return fmt.Sprintf("%s:%d", a.LedgerText(), p)
}

// LedgerText identifies the ledger and its store.
func (a *Routes) LedgerText() string {
	return fmt.Sprintf("%s:%s", a.Ledger.LedgerID(), a.StoreName)
}

// ReadCursor parses a cursor. It rejects those of another ledger or store, and those beyond the end: such a
// client has seen events that this ledger lacks.
func (a *Routes) ReadCursor(ctx context.Context, location, text string) (eventstore.Cursor, *Problem) {
	parts := strings.Split(text, ":")
	if len(parts) != 3 || parts[0] == "" || parts[1] == "" {
		return eventstore.Cursor{}, InvalidField(location, fmt.Errorf("not a cursor: <ledger id>:<store>:<position>, as events come with"))
	}
	p, err := strconv.ParseUint(parts[2], 10, 64)
	if err != nil || parts[2] != strconv.FormatUint(p, 10) {
		return eventstore.Cursor{}, InvalidField(location, fmt.Errorf("the cursor's position is not a number in its plain form"))
	}
	if ledger := string(a.Ledger.LedgerID()); parts[0] != ledger || parts[1] != a.StoreName {
		return eventstore.Cursor{}, NewProblem(http.StatusPreconditionFailed, ForeignCursor, fmt.Sprintf(
			"the cursor is of ledger %s in store %s, this is ledger %s in store %s, and positions mean nothing elsewhere: begin with from=start",
			Clip(parts[0]), Clip(parts[1]), ledger, a.StoreName))
	}
	if p == 0 {
		return eventstore.Cursor{}, nil
	}
	at := eventstore.After(eventstore.Position(p))
	switch known, err := a.Reaches(ctx, at); {
	case err != nil:
		return eventstore.Cursor{}, a.Fault(ctx, "look for a cursor's place", err)
	case !known:
		return eventstore.Cursor{}, NewProblem(http.StatusPreconditionFailed, CursorAhead, fmt.Sprintf(
			"the ledger has no event at position %d: the cursor has seen events that are not here, so this may be an old copy of the ledger. Find out before anything else", p))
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
	case err != nil && Corruption(err) == "":
		return false, err
	}
	return true, nil // be it damaged: it is there
}

// AsOf is the cursor of how far a view is.
func (a *Routes) AsOf(lag projections.Lag) string {
	if _, ok := lag.Applied.Position(); ok {
		return a.CursorText(lag.Applied)
	}
	return ""
}
