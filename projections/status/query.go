package status

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// MaxLimit is the largest page size.
const MaxLimit = 500

// maxRows limits how many rows one page examines, about 100 ms. A rare filter returns
// several short pages instead of blocking.
const maxRows = 10_000

// A Query selects ops. An op must match every field that is set; the zero value
// selects all.
type Query struct {
	States []State // any of these
	Class  op.Class
	VMID   int    // 0: any target
	Node   string // the op's node, or the one that its request went to
	Signer string // a person's name in the policy
	OpID   string // of any of the op's attempts
	// WithVolumes extends VMID to the disks and backups that are named after it.
	WithVolumes bool
	// Type limits VMID to the guests of one type.
	Type op.GuestType
	// WithoutOp selects the orders that have no op, instead of ops.
	WithoutOp bool
	// EverFailed selects ops with a failed attempt, whatever became of them.
	EverFailed bool

	Name string // of the guest, regardless of case
	ID   string // the beginning of the nonce
	// Orders and Lives extend Name to what happened while its guests had other names. Without a Name, they extend Search. Orders has
	// the first 8 digits of nonces. Lives is for the lists of changes.
	Orders map[string]bool
	Lives  []change.Life
	// Selects is a further filter, for what the view doesn't know. It only runs for ops that pass all other filters. Optional.
	Selects func(*Op) bool

	Outcomes []Outcome // any of these
	Person   string    // was involved in the op in any way
	Identity string    // of the guest; see IdentityOf
	// Search is a text in any member that people read: see change.Mentions.
	Search string
	// Undecided are ops in flight whose outcome recovery could not find out. The view can't know them; they count as Unknown.
	Undecided []op.Nonce
	// From (inclusive) and Until (exclusive) limit when the op began. Zero: no limit.
	From, Until time.Time
	// NameFrom and NameUntil limit the search for Name to the time in which a guest had it. Zero: no limit.
	NameFrom, NameUntil time.Time
	// PageEnds ends a page of decisions, or of orders without an op, early, before the first one that is older. Optional.
	PageEnds time.Time
	// KeepsOnce leaves out the op that unmarks a kept guest, if the query also selects the request that the keep withdrew.
	// Outcomes doesn't count for that, so that a keep never has two outcomes. It also leaves out pins and their lifts, unless the query
	// asks for their class or id.
	KeepsOnce bool
	// ByEffect sorts and selects an op by its Retried, if it has one. Paging can then miss an op that takes effect meanwhile.
	ByEffect bool
	// ByChange does the same with Changed.
	ByChange bool

	// Current makes List include every event that is on record, or fail.
	Current bool
	// After is the Next of the previous page; nil for the first.
	After *Cursor
	// Limit is the page size, 1 to MaxLimit.
	Limit int
}

// A Page is part of a list, newest op first.
type Page struct {
	Ops []Op
	// Next is where the list continues; nil at its end. A page with a Next may hold
	// fewer ops than the limit, even none.
	Next *Cursor
	// Lag says how recent the page is: see [projections.Runner.ReadLatest].
	Lag projections.Lag
}

// Ops answers queries. Its methods may be called concurrently with everything.
type Ops struct{ view *projections.Runner }

// New returns the ops of a view whose projection is View.
func New(view *projections.Runner) *Ops { return &Ops{view: view} }

// WaitFor waits until the view holds everything up to a position, as
// [projections.Runner.WaitFor] does.
func (o *Ops) WaitFor(ctx context.Context, p eventstore.Position) error {
	return o.view.WaitFor(ctx, p)
}

// Lag returns the progress of the view.
func (o *Ops) Lag() projections.Lag { return o.view.Lag() }

// HadGuest reports whether any op on record was about a guest with this number.
func (o *Ops) HadGuest(ctx context.Context, vmid int) (had bool, err error) {
	find := func(view projections.ViewReader, _ eventstore.Cursor) error {
		for e, err := range view.Scan(ctx, guestKey(vmid)) {
			if had = err == nil && len(e.Value) > 0; had || err != nil {
				return err
			}
		}
		return nil
	}
	// Callers skip thousands of used VMIDs in a row, and only a negative answer can be outdated.
	if err = o.view.Read(ctx, find); err == nil && !had {
		err = o.view.ReadCurrent(ctx, find)
	}
	return had, err
}

// WithPrefix returns the nonces that begin with some digits. If those are the id of an attempt, it also returns that op's nonce.
func (o *Ops) WithPrefix(ctx context.Context, prefix string) (all []op.Nonce, err error) {
	if err := o.view.CheckBuilt(ctx); err != nil {
		return nil, err
	}

	_, err = o.view.ReadLatest(ctx, false, func(view projections.ViewReader) error {
		if len(prefix) == op.OpIDDigits {
			attempt, err := list(ctx, view, Query{OpID: prefix, Limit: 1})
			if err != nil {
				return err
			} else if len(attempt.Ops) > 0 {
				all = append(all, attempt.Ops[0].Nonce)
			}
		}

		for e, err := range view.Scan(ctx, byNonce+prefix) {
			if err != nil {
				return err
			}
			if n, ok := op.NonceIn(e.Key, byNonce); ok {
				all = append(all, n)
			}
		}
		return nil
	})
	return all, err
}

// List returns a page of matching ops.
//
// Following Next to the end returns each op that matched all the time exactly once, and
// none twice. An op that starts or stops matching meanwhile may be missing. One that
// begins meanwhile isn't listed.
//
// List rejects a cursor of another format with a *ForeignCursorError. With a cursor, it waits for a build, or fails.
func (o *Ops) List(ctx context.Context, q Query) (page Page, err error) {
	switch {
	case q.Limit < 1 || q.Limit > MaxLimit:
		return Page{}, fmt.Errorf("list ops: limit %d is not within 1 to %d", q.Limit, MaxLimit)
	case q.After != nil && q.After.Format != format:
		return Page{}, &ForeignCursorError{q.After.Format, format}
	}

	if q.Current {
		return o.listCurrent(ctx, q)
	}

	lag, err := o.view.ReadLatest(ctx, q.After != nil, func(view projections.ViewReader) error {
		page, err = list(ctx, view, q)
		return err
	})
	page.Lag = lag
	return page, err
}

// listStored doesn't ask the ledger.
func (o *Ops) listStored(ctx context.Context, q Query) (page Page, err error) {
	err = o.view.Read(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
		page, err = list(ctx, view, q)
		return err
	})
	return page, err
}

func (o *Ops) listCurrent(ctx context.Context, q Query) (page Page, err error) {
	lag := o.view.Lag()
	err = o.view.ReadCurrent(ctx, func(view projections.ViewReader, applied eventstore.Cursor) error {
		lag = o.view.Lag() // a build may have ended meanwhile
		lag.Applied = applied
		page, err = list(ctx, view, q)
		return err
	})
	page.Lag = lag
	return page, err
}

func list(ctx context.Context, view projections.ViewReader, q Query) (page Page, err error) {
	at, end := q.bounds()
	if q.OpID != "" {
		found, ok, err := view.Get(ctx, opIDKey(q.OpID))
		if err != nil || !ok || sortKey(found) < at {
			return Page{}, err
		}
		at, end = sortKey(found), min(end, sortKey(found)+"\x00")
	}

	from, indexed := rows, false
	switch {
	case q.WithoutOp:
		from = withoutOp
	case q.onlyUnended() && !q.ByChange: // that list has no copies
		from = unended
	case q.VMID != 0:
		from, indexed = guestKey(q.VMID), true
	}

	examined := 0
	for e, err := range view.ScanFrom(ctx, from, from+string(at)) {
		key := sortKey(strings.TrimPrefix(e.Key, from))
		switch {
		case err != nil:
			return Page{}, fmt.Errorf("list ops: %w", err)
		case key >= end:
			return page, nil
		case examined == maxRows, q.WithoutOp && (Cursor{at: key}).Began().Before(q.PageEnds):
			page.Next = &Cursor{format, key}
			return page, nil
		}

		examined++
		data := e.Value
		if indexed {
			if data, _, err = view.Get(ctx, rows+string(key)); err != nil {
				return Page{}, fmt.Errorf("list ops: %w", err)
			}
		}
		var r row
		if err := r.parse(data); err != nil {
			return Page{}, fmt.Errorf("list ops: %w", err)
		}

		omitted, err := q.omits(ctx, view, &r)
		if err != nil {
			return Page{}, fmt.Errorf("list ops: %w", err)
		}
		if o := q.read(&r); !omitted && q.listsAt(key, &o) && q.matches(&o) {
			o.Cursor = Cursor{format, key}
			if len(page.Ops) == q.Limit {
				page.Next = &Cursor{format, key}
				return page, nil
			}
			page.Ops = append(page.Ops, o)
		}
	}
	return page, nil
}

func (q *Query) onlyUnended() bool {
	mayHaveEnded := func(s State) bool { return !slices.Contains(unendedStates, s) }
	return (len(q.States) > 0 && !slices.ContainsFunc(q.States, mayHaveEnded)) || slices.Equal(q.Outcomes, []Outcome{Running})
}

// bounds returns the first key that may be on the page, and the first one after the page.
func (q *Query) bounds() (at, end sortKey) {
	at, end = sortKey(make([]byte, sortKeyBytes)), sortKey(bytes.Repeat([]byte{0xff}, sortKeyBytes+1))
	for _, until := range []time.Time{q.Until, q.NameUntil} {
		if until.IsZero() {
			continue
		}
		if nanos(until) == 0 {
			return end, end
		}
		at = max(at, newSortKey(nanos(until)-1, lastPosition))
	}
	for _, from := range []time.Time{q.From, q.NameFrom} {
		if !from.IsZero() && nanos(from) > 0 {
			end = min(end, newSortKey(nanos(from)-1, lastPosition))
		}
	}
	if q.After != nil {
		at = max(at, q.After.at)
	}
	return at, end
}

const lastPosition = ^eventstore.Position(0)

// read returns the op of a row.
func (q *Query) read(r *row) Op {
	o := r.op()
	if o.Outcome == Running && slices.Contains(q.Undecided, o.Nonce) {
		o.Outcome = Unknown
	}
	return o
}

// matches checks everything but the bounds and OpID.
func (q *Query) matches(o *Op) bool {
	return q.matchesButPerson(o) && (q.Person == "" || slices.Contains(o.people(), q.Person))
}

// matchesButPerson is matches without Person. Counts need it to list the people to choose from.
func (q *Query) matchesButPerson(o *Op) bool {
	switch {
	case len(q.States) > 0 && !slices.Contains(q.States, o.State),
		len(q.Outcomes) > 0 && !slices.Contains(q.Outcomes, o.Outcome),
		q.EverFailed && !o.everFailed(),
		q.Class != "" && o.Class != q.Class,
		!q.matchesVMID(o.Target),
		q.Name != "" && !strings.EqualFold(o.Name, q.Name) && !q.hasOrder(o.Nonce),
		!strings.HasPrefix(string(o.Nonce), q.ID),
		q.Search != "" && !o.contains(strings.ToLower(q.Search)) && !q.searchFinds(o.Nonce),
		q.Identity != "" && o.Identity != q.Identity,
		q.Node != "" && o.Node != q.Node && o.Target.Node != q.Node,
		q.Signer != "" && !slices.Contains(o.Signers, q.Signer):
		return false
	}
	return q.Selects == nil || q.Selects(o)
}

func (q *Query) matchesVMID(t op.Target) bool {
	return q.VMID == 0 || ((t.Guest != nil || q.WithVolumes) && t.Owner() == q.VMID && !change.NamesOtherType(t.String(), q.Type))
}

func (q *Query) hasOrder(n op.Nonce) bool { return q.Orders[string(n[:min(len(n), shortID)])] }

// searchFinds reports whether Search is a name that the guest of an order has had.
func (q *Query) searchFinds(n op.Nonce) bool { return q.Name == "" && q.hasOrder(n) }

// everFailed needs no history: only a failure leads to another attempt, and a void keeps the kind of the failure before it.
func (o *Op) everFailed() bool { return o.Attempt > 1 || o.Kind != "" }

// shortID is how many digits of a nonce the keys of Query.Orders have.
const shortID = 8

func (o *Op) contains(lower string) bool {
	begins := func(id string) bool { return change.BeginsID(id, lower) }
	if begins(string(o.Nonce)) || begins(o.OpID) || begins(string(o.Standing)) || o.Identity == lower {
		return true
	}
	texts := append([]string{string(o.Class), o.Title, o.Name, o.Node, o.Target.String(), o.Reason, o.Message}, o.people()...)
	texts = append(texts, o.Values...)
	return slices.ContainsFunc(texts, func(text string) bool { return change.Mentions(text, lower) })
}
