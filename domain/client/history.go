package client

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// Memory is how long a guest stays the one that a client means after another one was seen under its number. It
// exceeds the life of a saved plan, and the time between repeated calls of a controller.
const Memory = 30 * 24 * time.Hour

// maxSightings limits the guests that are remembered for a number.
const maxSightings = 16

// A History is the folded stream of a client. It is not safe for concurrent use.
type History struct {
	Client string

	at       time.Time // of the newest event
	vmids    map[int]*vmidHistory
	orders   map[op.Nonce]*Order
	byUPID   map[string]*Order
	newest   []*Order            // the oldest first; older ones than Memory are forgotten
	byTarget map[string][]*Order // the same, by the target's key
	refused  []*Refused
}

// A vmidHistory is what a client knows about one VMID.
type vmidHistory struct {
	sightings []sighting // oldest first
	taken     time.Time  // when the client was told that the number is taken; zero: not since it made a guest there
	// disguised is when the client gave a new identity to another guest with this VMID. It is zero if that hasn't happened since
	// the client made a guest there.
	disguised time.Time
	// begun is when the client last began to make a guest there. previousBegun is when its previous use of the number had
	// begun; zero: none.
	begun, previousBegun time.Time
	// creating means that the guest which the client began to make doesn't exist yet.
	creating bool
}

// beginCreate notes that the client is about to make a guest.
func (n *vmidHistory) beginCreate(at time.Time) {
	n.previousBegun = n.begun
	if len(n.sightings) > 0 && n.sightings[len(n.sightings)-1].since.After(n.previousBegun) {
		n.previousBegun = n.sightings[len(n.sightings)-1].since
	}
	n.begun, n.creating = at, true
}

// A sighting is a guest that the client made or was shown.
type sighting struct {
	guest Guest
	made  *Made // nil: it was only shown
	since time.Time
}

// Made is the event that proves that a client made a guest.
type Made struct {
	Stream   string
	Revision uint64
	At       time.Time // when it was made, whatever has changed since

	upid string
}

// An Order is one intention of a client.
type Order struct {
	Ordered

	// Refused ends an order that was rejected before people or a standing order decided on it; else nil.
	Refused *Refused
}

// NewHistory returns the history of a client without events.
func NewHistory(client string) *History {
	return &History{
		Client: client, vmids: make(map[int]*vmidHistory),
		orders: make(map[op.Nonce]*Order), byUPID: make(map[string]*Order), byTarget: make(map[string][]*Order),
	}
}

// check returns why an event can't follow.
func (h *History) check(e Event) error {
	head := e.header()
	switch {
	case StreamOf(e) != Stream(h.Client):
		return fmt.Errorf("it belongs in stream %s, and is in that of client %q", StreamOf(e), h.Client)
	case head.At.Before(h.at):
		return fmt.Errorf("it is of %s, before the event before it", head.At.Format(time.RFC3339Nano))
	}
	switch e := e.(type) {
	case *MadeGuest:
		if e.Guest.isPlaceholder() {
			return errors.New("the guest has no identity that distinguishes it from the next one")
		}
	case *Ordered:
		if h.orders[e.Nonce] != nil || h.byUPID[e.UPID] != nil {
			return errors.New("there is an order of that nonce or task")
		}
	case *Refused:
		if e.Nonce != "" && h.orders[e.Nonce] == nil {
			return fmt.Errorf("there is no order of nonce %s", e.Nonce.Short())
		}
	}
	return nil
}

// apply adds a checked event.
func (h *History) apply(e Event, revision uint64) {
	h.at = e.header().At
	switch e := e.(type) {
	case *MadeGuest:
		n := h.vmidHistory(e.Guest.VMID)
		n.taken, n.disguised = time.Time{}, time.Time{}

		made := &Made{Stream: Stream(h.Client), Revision: revision, At: e.At, upid: e.UPID}
		for _, m := range n.sightings {
			if m.made != nil && m.made.upid == e.UPID {
				made.At = m.made.At // its identity has changed
			}
		}

		if made.At.Equal(e.At) && !n.creating && n.hadOther(e.Guest) {
			n.beginCreate(e.At) // older versions did not record when a client began
		}
		n.creating = false
		n.addSighting(sighting{guest: e.Guest, since: e.At, made: made})
	case *SawGuests:
		for _, g := range e.Guests {
			n := h.vmidHistory(g.VMID)
			if g.isPlaceholder() {
				n.beginCreate(e.At)
			}
			n.addShown(g, e.At)
		}
	case *FoundTaken:
		h.vmidHistory(e.VMID).taken = e.At
	case *Disguised:
		h.vmidHistory(e.VMID).disguised = e.At
	case *Ordered:
		o := &Order{Ordered: *e}
		h.orders[e.Nonce] = o
		h.byUPID[e.UPID] = o
		h.newest = append(h.newest, o)
		key := o.Intent.Target.Key()
		h.byTarget[key] = append(h.byTarget[key], o)

		for h.at.Sub(h.newest[0].At) > Memory {
			h.forgetOldest()
		}
	case *Refused:
		if i := slices.IndexFunc(h.newest, func(o *Order) bool { return o.Nonce == e.Nonce }); i >= 0 {
			// Others may be reading the order, so it is replaced, not changed.
			o := &Order{Ordered: h.newest[i].Ordered, Refused: e}
			onTarget := h.byTarget[o.Intent.Target.Key()]
			onTarget[slices.Index(onTarget, h.newest[i])] = o
			h.newest[i] = o
			h.orders[o.Nonce] = o
			h.byUPID[o.UPID] = o
		}
		h.refused = append(slices.DeleteFunc(h.refused, func(r *Refused) bool { return !e.At.Before(r.Until) }), e)
	}
}

func (h *History) forgetOldest() {
	o := h.newest[0]
	h.newest = h.newest[1:]
	delete(h.orders, o.Nonce)
	delete(h.byUPID, o.UPID)
	key := o.Intent.Target.Key()
	if h.byTarget[key] = h.byTarget[key][1:]; len(h.byTarget[key]) == 0 {
		delete(h.byTarget, key)
	}
}

func (h *History) vmidHistory(vmid int) *vmidHistory {
	if h.vmids[vmid] == nil {
		h.vmids[vmid] = new(vmidHistory)
	}
	return h.vmids[vmid]
}

// madeBy reports whether a task is known to have made a guest.
func (h *History) madeBy(vmid int, upid string) bool {
	n := h.vmids[vmid]
	return n != nil && slices.ContainsFunc(n.sightings, func(m sighting) bool { return m.made != nil && m.made.upid == upid })
}

// isDisguised reports whether the client gave another guest there a new identity.
func (h *History) isDisguised(vmid int) bool {
	n := h.vmids[vmid]
	return n != nil && !n.disguised.IsZero()
}

// canBeDisguised reports whether another guest there could come to look like one that the client knows.
func (h *History) canBeDisguised(vmid int) bool {
	n := h.vmids[vmid]
	return n != nil && len(n.sightings) > 0 && n.disguised.IsZero()
}

// isNewestIdentity reports whether this is exactly the newest identity known for the number.
func (h *History) isNewestIdentity(g Guest) bool {
	n := h.vmids[g.VMID]
	if n == nil || len(n.sightings) == 0 {
		return false
	}
	return op.CompareGuests(n.sightings[len(n.sightings)-1].guest.identity(), g.identity()).Identical()
}

// hadOther reports whether the client saw a guest other than g there.
func (n *vmidHistory) hadOther(g Guest) bool {
	if len(n.sightings) == 0 {
		return false
	}
	last := n.sightings[len(n.sightings)-1]
	return last.made != nil || last.guest.Compare(g) < op.MatchPerhapsSame
}

// Used reports whether the client has made or seen a guest under a number, or wanted to make one.
func (h *History) Used(vmid int) bool { return h.vmids[vmid] != nil }

// Begun returns when the client last began to make a guest under a number, and when its previous use of the number
// had begun; zero: none.
func (h *History) Begun(vmid int) (at, before time.Time) {
	if n := h.vmids[vmid]; n != nil {
		return n.begun, n.previousBegun
	}
	return time.Time{}, time.Time{}
}

// addSighting adds a guest, and forgets those that are too old to be meant.
func (n *vmidHistory) addSighting(m sighting) {
	n.sightings = append(n.sightings, m)
	for len(n.sightings) > 1 && (len(n.sightings) > maxSightings || m.since.Sub(n.sightings[1].since) > Memory) {
		n.sightings = n.sightings[1:]
	}
}

// newGuests returns the guests that add something to the history.
func (h *History) newGuests(guests []Guest) []Guest {
	var all []Guest
	var last map[int]Guest // of all, by number
	for _, g := range guests {
		if h.Client == Everybody && h.vmids[g.VMID] != nil {
			continue // only the numbers matter
		}
		known, again := last[g.VMID]
		if n := h.vmids[g.VMID]; !again && n != nil && len(n.sightings) > 0 {
			known = n.sightings[len(n.sightings)-1].guest
		}
		if !known.isUpdatedBy(g) || (known.Identified() && g.hasOnlyDefaultName()) {
			continue
		}
		if last == nil {
			last = make(map[int]Guest)
		}
		all, last[g.VMID] = append(all, g), g
	}
	return all
}

// isUpdatedBy reports whether next adds something to g, the previous guest under the number.
func (g Guest) isUpdatedBy(next Guest) bool {
	switch g.Compare(next) {
	case op.MatchSame:
		return false
	case op.MatchPerhapsSame:
		return next.hasMoreIdentityThan(g)
	case op.MatchUnknown:
		gainedName := g.Name == "" && next.Name != ""
		return next.hasMoreIdentityThan(g) || gainedName
	case op.MatchOther, op.MatchPerhapsOther:
	}
	return true
}

// addShown adds a guest that was shown. It completes the previous entry if both are the same guest.
func (n *vmidHistory) addShown(g Guest, at time.Time) {
	if len(n.sightings) > 0 {
		last := &n.sightings[len(n.sightings)-1]
		if !last.guest.isUpdatedBy(g) {
			return
		}
		if last.made == nil && last.guest.Compare(g) == op.MatchPerhapsSame {
			last.guest = g
			return
		}
	}
	n.addSighting(sighting{guest: g, since: at})
}

// Follow adds the next record of the stream.
func (h *History) Follow(rec op.Record) error {
	e, err := h.decodeNext(rec)
	if err == nil {
		h.apply(e, rec.Revision)
	}
	return err
}

// decodeNext decodes a record, and returns an error if it can't be the next one.
func (h *History) decodeNext(rec op.Record) (Event, error) {
	e, err := Decode(rec.Type, rec.Data)
	if err != nil {
		return nil, err
	}
	return e, h.check(e)
}
