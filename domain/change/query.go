package change

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A Query selects changes. A change must match every field that is set. Gaps only have a time, so they match the rest
// unless outcomes are given. Counted refusals match no guest, node or person.
type Query struct {
	Outcomes []Outcome // any of these
	VMID     int
	Type     op.GuestType // with VMID: leaves out the calls whose path names a guest of the other type
	Node     string
	Person   string // a user, with or without the realm; a user's token; or a client
	Search   string // in any member that people read: see Mentions
	// Name is a guest's whole name, before or after the change, regardless of case. A change also matches it if it falls into one of
	// Lives. Without a Name, such a change matches Search.
	Name  string
	Lives []Life
	// From (inclusive) and Until (exclusive) limit when the change began. Zero: no limit.
	From, Until time.Time

	// After is the Next of the previous page; 0 for the first.
	After Position
	Limit int // the page size
}

// A Life is the time in which a guest had its VMID. Zero times are no limit.
type Life struct {
	VMID        int
	From, Until time.Time
}

// Includes reports whether the guest had its VMID at a time.
func (l Life) Includes(at time.Time) bool {
	return at.After(l.From) && (l.Until.IsZero() || !at.After(l.Until))
}

func (c *Change) isDuring(l Life) bool { return l.Includes(c.At) && c.Concerns(l.VMID) }

func (c *Call) hasName(name string) bool {
	return strings.EqualFold(c.Name, name) || strings.EqualFold(c.NewName(), name)
}

// A Page is part of a list, newest change first.
type Page struct {
	Changes []Change
	// Next is where the list continues, with changes from Newest or before; 0 at its end. A page with a Next may hold fewer
	// changes than the limit, even none.
	Next   Position
	Newest time.Time
}

// Matches checks everything but After and Limit.
func (q *Query) Matches(c *Change) bool {
	began := c.At
	if c.Gap != nil && c.Gap.From.Before(began) {
		began = c.Gap.From
	}

	tooEarly := !q.From.IsZero() && c.At.Before(q.From)
	tooLate := !q.Until.IsZero() && !began.Before(q.Until)
	switch {
	case tooEarly, tooLate:
		return false
	case len(q.Outcomes) > 0 && !slices.Contains(q.Outcomes, c.Outcome):
		return false
	case c.Gap != nil:
		return true
	case q.VMID != 0 && (!c.Concerns(q.VMID) || NamesOtherType(c.Path, q.Type)):
		return false
	case q.Name != "" && !c.hasName(q.Name) && !slices.ContainsFunc(q.Lives, c.isDuring):
		return false
	case q.Node != "" && !c.On(q.Node):
		return false
	case q.Person != "" && !slices.Contains(c.people(), q.Person):
		return false
	}

	isOfSearchedGuest := q.Name == "" && slices.ContainsFunc(q.Lives, c.isDuring)
	return q.Search == "" || isOfSearchedGuest || c.contains(strings.ToLower(q.Search))
}

// typeInName matches the type of a guest in a path, in a target's description, and in the name of a backup or of a container's volume.
var typeInName = map[op.GuestType]*regexp.Regexp{
	op.QEMU: regexp.MustCompile(`\bqemu[/ -]\d|backup/vm/\d`),
	op.LXC:  regexp.MustCompile(`\b(?:lxc|subvol|basevol)[/ -]\d|backup/ct/\d`),
}

// NamesOtherType reports whether a path or a target belongs to a guest of another type than the wanted one, which may be empty.
func NamesOtherType(name string, wanted op.GuestType) bool {
	other := typeInName[op.QEMU]
	if wanted == op.QEMU {
		other = typeInName[op.LXC]
	}
	return wanted != "" && other.MatchString(name)
}

// people returns the names under which a caller is known.
func (c *Call) people() []string {
	name, _, _ := strings.Cut(c.User, "@")
	names := []string{c.User, name, c.Client}
	if c.Token != "" {
		names = append(names, c.User+"!"+c.Token)
	}
	return names
}

func (c *Change) contains(lower string) bool {
	texts := append(c.people(), c.ID, c.Address, c.ForwardedFor, c.Reason, c.Method+" "+c.Path, c.Name, c.Task)
	for _, p := range c.Params {
		texts = append(texts, p.Name)
		for _, value := range []*string{p.Value, p.Old} {
			if value != nil {
				texts = append(texts, *value)
			}
		}
	}
	isID := BeginsID(c.ID, lower) || BeginsID(strings.ToLower(c.Task), lower)
	return isID || slices.ContainsFunc(texts, func(text string) bool { return Mentions(text, lower) })
}

// A Position is a place in the record: before an entry, or at the end. Later places have larger positions.
type Position int64

// offsetBits hold the offset in a day's file. The others count the days since 1970.
const offsetBits = 40

// OneDay is the distance between the files of two days.
const OneDay Position = 1 << offsetBits

// DayOf returns the position at which the file of a day begins.
func DayOf(t time.Time) Position { return Position(t.Unix() / (24 * 60 * 60) << offsetBits) }

// Day returns the position at which p's file begins.
func (p Position) Day() Position { return p >> offsetBits << offsetBits }

// Date returns the day of p, in UTC.
func (p Position) Date() time.Time { return time.Unix(int64(p>>offsetBits)*24*60*60, 0).UTC() }

// Offset returns the offset of p in its file.
func (p Position) Offset() int64 { return int64(p - p.Day()) }
