package bin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// StreamPrefix begins the names of the streams of guests and volumes.
const StreamPrefix = "guest-"

// StreamOf returns the stream of a guest, or of a volume that is named after one.
func StreamOf(t op.Target) string {
	if t.Guest != nil {
		return GuestStream(t.Guest.VMID)
	}
	return GuestStream(t.Owner()) + "-" + op.DigestOf([]byte(t.Volume)).String()[:16]
}

// GuestStream returns the stream of the guests that have had a VMID.
func GuestStream(vmid int) string { return StreamPrefix + strconv.Itoa(vmid) }

var streamForm = regexp.MustCompile(`^` + StreamPrefix + `[1-9]\d{2,8}(-[0-9a-f]{16})?$`)

// IsStream reports whether a stream belongs to a guest or a volume.
func IsStream(name string) bool { return streamForm.MatchString(name) }

// IsVolumeStream reports whether a stream belongs to a volume.
func IsVolumeStream(name string) bool {
	m := streamForm.FindStringSubmatch(name)
	return m != nil && m[1] != ""
}

// A Guest is the folded stream of a guest. Copies never change. All fields except Keeps describe the guest's newest wait.
type Guest struct {
	Stream string `json:"stream"`
	State  State  `json:"state"`
	Events uint64 `json:"events"`
	// At is when it entered its state.
	At time.Time `json:"at"`

	// OrderedAt is when the first request of this wait was made.
	OrderedAt time.Time `json:"ordered_at"`
	NodeAhead int64     `json:"node_ahead_seconds,omitzero"` // at that time: see Draft

	// RemovedBy is the caller whose request began its stay in the recycle bin. Later orders don't change that.
	RemovedBy     string `json:"removed_by,omitzero"`
	RemovedByTool bool   `json:"removed_by_tool,omitzero"`

	Request  op.Nonce   `json:"request"`
	Order    Order      `json:"order"`
	Replaced []op.Nonce `json:"replaced,omitempty"` // the earlier orders of this wait, the oldest first
	// Terms are the strictest since the order. A later policy can only tighten them.
	Terms Terms     `json:"terms"`
	Day   time.Time `json:"day"`
	// Counted is the time up to which all outages have been added to Day. [Next] moves the day before it records a check.
	Counted time.Time `json:"counted,omitzero"`
	// Slip is how many seconds short outages have added to the day of which people were last notified.
	Slip int64 `json:"slip,omitzero"`

	Began *Began `json:"began,omitzero"` // while it is entering, that of an earlier order
	Check Check  `json:"check,omitzero"` // the newest
	// Move is nil if the guest hasn't changed its pool since its wait began.
	Move *PoolMove `json:"move,omitzero"`
	// Restart means that the guest has changed or may have been used, so a new order restarts the waiting period.
	Restart   bool      `json:"restart,omitzero"`
	MarkedAt  time.Time `json:"marked_at,omitzero"`
	Autostart bool      `json:"autostart,omitzero"` // before it was marked
	Attempt   int       `json:"attempt,omitzero"`   // that was released last
	// Detaching is set while writ may have lifted its protection: see detach.go.
	Detaching *DetachBegan `json:"detaching,omitzero"`

	// Cause and Reason say why it was stranded or kept, why its day has moved, or why its op was interrupted.
	Cause  Cause         `json:"cause,omitzero"`
	Reason string        `json:"reason,omitzero"`
	Left   *MarksRemoved `json:"left,omitzero"`

	// Keeps has the newest keep of each identity that the VMID has had, the oldest first.
	Keeps []Keep `json:"keeps,omitempty"`
	// Revoked is the revision of the newest event that took an order back; 0 if there is none. A ledger that was restored
	// from before it would carry that order out.
	Revoked uint64 `json:"revoked,omitzero"`
}

// New returns the state of an empty stream.
func New(stream string) Guest { return Guest{Stream: stream, State: StateNone} }

// InBin reports whether the guest is in the recycle bin, or on its way in or out.
func (g Guest) InBin() bool { return g.State.Active() && g.Order.SetAside != "" }

// Removed reports whether the guest has got into the recycle bin, and was not kept.
func (g Guest) Removed() bool { return g.InBin() && g.State != StateLeaving && !g.MarkedAt.IsZero() }

// Replaces returns the order before the present one; empty if there was none.
func (g Guest) Replaces() op.Nonce {
	if len(g.Replaced) == 0 {
		return ""
	}
	return g.Replaced[len(g.Replaced)-1]
}

// Apply returns the guest after one more event, or why that can't follow.
func (g Guest) Apply(e Event) (Guest, error) {
	state, err := Transition(g.State, e.Type())
	if err != nil {
		return g, err
	}

	next, head := g, e.Head()
	if err := next.followDetach(e); err != nil {
		return g, err
	}

	switch e := e.(type) {
	case *Ordered:
		next = Guest{Stream: g.Stream, Events: g.Events, OrderedAt: e.MadeAt, NodeAhead: e.NodeAhead, Keeps: g.Keeps, Revoked: g.Revoked}
		err = next.setOrder(head.Request, e.Order)
	case *Replaced:
		next.Replaced, next.Revoked = append(slices.Clip(g.Replaced), g.Request), g.Events
		err = next.setOrder(head.Request, e.Order)
	default:
		if head.Request != g.Request {
			return g, fmt.Errorf("it is about request %s, the guest's order is %s", head.Request.Short(), g.Request.Short())
		}
		err = next.applyToOrder(e)
	}
	if err != nil {
		return g, err
	}

	next.Events++
	if state != g.State {
		next.At = head.At
	}
	next.State = state
	return next, nil
}

// setOrder makes an order the current one.
func (g *Guest) setOrder(n op.Nonce, o Order) error {
	sameStay := o.SetAside != "" && o.SetAside == g.Order.SetAside
	switch _, err := op.ParseNonce(string(n)); {
	case err != nil:
		return err
	case StreamOf(o.Target) != g.Stream:
		return fmt.Errorf("its target is %s", o.Target)
	case !sameStay && !g.MarkedAt.IsZero():
		return errors.New("the guest has the marks of another stay in the recycle bin")
	case !sameStay:
		g.Began, g.Move = nil, nil
		g.Autostart = o.Autostart
		g.RemovedBy = o.AskedBy
		g.RemovedByTool = o.ByTool
	}
	g.Request = n
	g.Order = o
	g.Terms = o.Terms
	g.Day, g.Counted, g.Slip = o.NotBefore, o.MadeAt, 0
	g.Cause = ""
	g.Reason = ""
	return nil
}

// applyToOrder applies an event about the current order.
func (g *Guest) applyToOrder(e Event) error {
	switch e := e.(type) {
	case *Began:
		g.Began, g.Move = e, nil
		g.Check = e.Check
		g.Restart = false
		g.MarkedAt = e.MarkedAt
		g.Autostart = e.Autostart
		return g.moveDay(e.Day, e.Terms)
	case *Unchanged:
		g.Check, g.Counted = e.Check, journal.Later(g.Counted, e.OffAt)
		if e.Pool != nil {
			g.Move = &PoolMove{From: g.Facts().Pool, To: *e.Pool, At: e.At}
		}
	case *DayMoved:
		return g.followMove(e)
	case *DayCame:
		g.Cause, g.Reason = "", ""
		return g.notBeforeDay(e.At)
	case *Released:
		g.Check = e.Check
		g.Attempt = e.Attempt
		g.Reason = ""
		return g.notBeforeDay(e.At)
	case *Interrupted:
		g.Reason = e.Reason
	case *Stranded:
		g.Cause = e.Cause
		g.Reason = e.Reason
		g.MarkedAt = cmp.Or(g.MarkedAt, e.MarkedAt)
		g.Restart = g.Restart || e.Cause == StrandedChanged || e.Cause == StrandedHistory
		if e.Cause == StrandedRefused { // only the ledger may know why, such as that its standing order was voided
			g.Revoked = g.Events
		}
	case *Failed:
		g.Cause, g.Reason = StrandedFailed, e.Reason
	case *Kept:
		if g.State != StateLeaving && g.State != StateKept {
			g.Cause, g.Reason = e.Cause, e.Reason
		}

		ids := []Identity{g.Order.Identity}
		if g.Left != nil && g.Left.Identity.Type != "" {
			ids = append(ids, g.Left.Identity)
		}
		if e.Identity.Type != "" {
			ids = append(ids, e.Identity)
		}

		for _, id := range ids {
			g.addKeep(Keep{Identity: id, Revision: g.Events, At: e.At, By: e.By, Reason: e.Reason})
		}
		g.Revoked = g.Events
	case *KeepCarried:
		return g.carryKeep(e)
	case *MarksRemoved:
		g.Left = e
		if e.Identity.Type != "" {
			k := g.Keeps[len(g.Keeps)-1]
			k.Identity = e.Identity
			g.addKeep(k)
		}
	case *Destroyed, *Vanished:
		if g.Order.Class == op.GuestDestroy {
			g.Keeps = slices.Clone(g.Keeps)
			for i := range g.Keeps {
				g.Keeps[i].Gone = true
			}
		}
	}
	return nil
}

func (g *Guest) addKeep(k Keep) {
	g.Keeps = slices.DeleteFunc(slices.Clone(g.Keeps), func(old Keep) bool { return old.Identity.compare(k.Identity).Identical() })
	g.Keeps = append(g.Keeps, k)
}

func (g *Guest) moveDay(day time.Time, t Terms) error {
	if day.Before(g.Day) {
		return fmt.Errorf("it brings the day forward from %s", formatTime(g.Day))
	}
	g.Day, g.Terms = day, g.Terms.stricter(t)
	return nil
}

func (g *Guest) notBeforeDay(at time.Time) error {
	if at.Before(g.Day) {
		return fmt.Errorf("it is earlier than the guest's day, %s", formatTime(g.Day))
	}
	return nil
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// endedWaits spares readers the earlier waits of a VMID. A CI system can use one VMID a thousand times.
var endedWaits journal.Memo[Guest]

func guestStream(name string) journal.Stream[Guest] {
	return journal.Stream[Guest]{
		Name: name, Correlation: name, Empty: New(name),
		Memo: &endedWaits, Settled: func(g Guest) bool { return !g.State.Active() },
		Fold: func(g Guest, rec op.Record) (Guest, error) {
			e, err := Decode(rec.Type, rec.Data)
			if err != nil {
				return g, err
			}
			return g.Apply(e)
		},
	}
}

// Load reads a stream.
func Load(ctx context.Context, from journal.Ledger, stream string) (Guest, error) {
	return guestStream(stream).Load(ctx, from)
}

// ErrOutdated means that another event was appended since the caller read the stream.
var ErrOutdated = errors.New("the guest's state has just changed")

// Append appends an event directly after those of g, and returns the guest after it.
func Append(ctx context.Context, store eventstore.Store, clock journal.Clock, g Guest, e Event) (Guest, error) {
	return journal.New(store, clock, guestStream(g.Stream)).Update(ctx, func(now Guest) (journal.Event, error) {
		if now.Events != g.Events {
			return nil, ErrOutdated
		}
		return e, nil
	})
}
