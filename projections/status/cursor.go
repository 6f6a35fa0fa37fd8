package status

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"time"
)

// A Cursor is where a page ended. It is valid for one ledger, store and format of the
// view, but may be used with another query.
type Cursor struct {
	Format int
	at     sortKey // the first that may be on the next page
}

// String returns the form that ParseCursor reads.
func (c Cursor) String() string {
	return fmt.Sprintf("v%d-%s", c.Format, hex.EncodeToString([]byte(c.at)))
}

// Began returns the start time of the first op that may be on the next page.
func (c Cursor) Began() time.Time {
	if c.at == "" {
		return time.Time{}
	}
	return time.Unix(0, int64(^binary.BigEndian.Uint64([]byte(c.at)))).UTC()
}

// ParseCursor reads what String returned.
func ParseCursor(s string) (Cursor, error) {
	var c Cursor
	var text string
	_, err := fmt.Sscanf(s, "v%d-%s", &c.Format, &text)
	at, hexErr := hex.DecodeString(text)
	c.at = sortKey(at)
	decoded := err == nil && hexErr == nil && len(at) == sortKeyBytes
	if !decoded || c.Format < 1 || c.String() != s {
		return Cursor{}, errors.New("not a cursor of a list of ops")
	}
	return c, nil
}

// A ForeignCursorError rejects a cursor of another format of the view.
type ForeignCursorError struct{ Have, Want int }

func (e *ForeignCursorError) Error() string {
	return fmt.Sprintf("the cursor belongs to format %d of the view, which now has format %d: start again with the first page",
		e.Have, e.Want)
}
