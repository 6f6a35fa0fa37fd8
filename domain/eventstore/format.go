package eventstore

import "fmt"

// Format is the format of the ledger that this program writes. It reads all lower formats, and refuses a higher one.
//
// Raise it once for each release that adds an event type, a member, a stream, or a value that decides something.
const Format = 2

// A NewerFormatError says that a newer program has raised the ledger's format.
type NewerFormatError struct{ Format int }

func (e *NewerFormatError) Error() string {
	return fmt.Sprintf("the ledger has format %d, and this writ only knows formats up to %d: upgrade writ on this machine", e.Format, Format)
}
