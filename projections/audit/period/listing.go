package period

import (
	"bytes"
	"html/template"
)

// The room of the page's lists, in bytes of HTML. Every list has its own, so that one can't bury the others. Together with
// the rest of the page they stay below 5 MB, whatever the record holds.
const (
	roomForOperations = 2_400_000
	roomForKind       = 80_000  // of exception
	roomForOthers     = 200_000 // each: policy changes, roles, standing orders, waiting guests, declined requests, freezes
)

// maxPerKind limits how many exceptions of one kind the page lists.
const maxPerKind = 100

// A listing is the part of a list that fits on the page.
type listing struct {
	HTML           template.HTML
	Count, Omitted int // of the whole list
}

// A layout makes the listings of a page, and keeps the first error.
type layout struct{ err error }

// fit renders items with one of the page's templates until the room is full. It measures the HTML, because escaping can make
// a text five times as long. It skips an item that would take more than half of the room.
func fit[T any](l *layout, name string, items []T, room int) listing {
	var out bytes.Buffer
	part := listing{Count: len(items), Omitted: len(items)}
	for _, item := range items {
		start := out.Len()
		if err := pageTemplate.ExecuteTemplate(&out, name, item); err != nil {
			l.err = err
			return part
		}
		if out.Len()-start > room/2 {
			out.Truncate(start)
			continue
		}
		if out.Len() > room {
			out.Truncate(start)
			break
		}
		part.Omitted--
	}
	part.HTML = template.HTML(out.String()) //nolint:gosec // the template has escaped it
	return part
}
