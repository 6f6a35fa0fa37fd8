package audit

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// standingOrders holds the recorded standing orders and freezes.
type standingOrders struct {
	orders  map[op.Nonce]*standingOrder
	freezes []interval
	freeze  uint64 // number of the newest freeze

	register  chain
	made      hashSet // guests that clients made, by event and identity
	disguises []disguise
}

// A disguise is the event by which a client changed the identity of a guest that wasn't its own.
type disguise struct {
	stream   string
	vmid     int
	revision uint64
	at       eventstore.Position
}

// An interval is a range of positions; to is 0 while it lasts.
type interval struct{ from, to eventstore.Position }

// A standingOrder takes some hundred bytes for each op under it.
type standingOrder struct {
	chain   chain
	damaged bool
	order   *signedop.Unproven[signedop.StandingOrder]
	added   eventstore.Position
	voided  eventstore.Position
	uses    []gate.StandingUse
	times   []time.Time // of the uses
	ops     []*usedOp   // of the uses; nil if forgotten
	renewed []time.Time // of the uses of the orders that it renews, until it was added
}

// hasUse reports whether a use, counted from 1, is on record.
func (o *standingOrder) hasUse(n int) bool { return n >= 1 && n <= len(o.uses) }

// A usedOp is an op that was counted against a standing order. The op's events set all fields but the first four.
type usedOp struct {
	event    place // that counted it
	own      *standing.OwnEvidence
	snapshot *client.Snapshot
	waits    bool                // its guest goes into the recycle bin first
	announce eventstore.Position // of the newest attempt
	at       time.Time
	sent     bool // its request reached the host
	done     bool // it succeeded
}

// isStanding reports whether a stream is about standing orders.
func isStanding(stream string) bool {
	return stream == standing.Register || strings.HasPrefix(stream, standing.StreamPrefix)
}

func (s *standingOrders) frozenAt(at eventstore.Position) bool {
	return slices.ContainsFunc(s.freezes, func(f interval) bool { return f.from < at && (f.to == 0 || at < f.to) })
}

// standingRecord returns the record of an op's standing order at the op's claim; false if it is damaged. Voids and freezes
// before position at count; with 0, none does.
func (a *auditor) standingRecord(s *op.Started, at eventstore.Position) (gate.StandingRecord, bool) {
	o := a.standing.orders[s.Standing.Order]
	if o != nil && o.damaged {
		return gate.StandingRecord{}, false
	}
	if o == nil || o.order == nil || !o.hasUse(s.Standing.Use) {
		return gate.StandingRecord{}, true
	}
	r := gate.StandingRecord{Order: o.order, Uses: o.uses[:s.Standing.Use:s.Standing.Use]}
	if o.voided > 0 && o.voided < at {
		r.Voided = "on record"
	}
	if at > 0 && a.standing.frozenAt(at) {
		r.Frozen = "on record"
	}
	return r, true
}

// secondGuest describes a rule that holds for every standing order.
func secondGuest(client string, vmid int) string {
	return fmt.Sprintf("no second guest of %s destroyed under number %d within an hour", client, vmid)
}

// guestTaken returns the guest that an op takes away; nil if it takes none.
func guestTaken(doc signedop.Document) *signedop.GuestIdentity {
	if launch.TakesGuest(doc.Intent()) {
		if id, err := doc.IdentityExpected(); err == nil {
			return &id
		}
	}
	return nil
}

// overLimit describes how the last of some ops exceeds the signed limits; empty if it doesn't. It shares no code with the
// gate, which could have the same mistake.
func overLimit(limits []signedop.Limit, times []time.Time) op.Obstacle {
	last := times[len(times)-1]
	for _, l := range limits {
		n := len(times)
		if l.Per != "" {
			per, err := l.Period()
			if err != nil {
				return op.Because(err.Error())
			}
			n = countWithin(times, last, per)
		}
		if n > l.Ops {
			return op.Because(strings.TrimSpace(fmt.Sprintf("%d ops %s", n, inWords(l.Per))))
		}
	}
	return op.Obstacle{}
}

// countWithin counts the sorted times that are less than a period before the last one.
func countWithin(times []time.Time, last time.Time, per time.Duration) int {
	return len(times) - sort.Search(len(times), func(i int) bool { return last.Sub(times[i]) < per })
}

func inWords(per string) string {
	if per == "" {
		return ""
	}
	return "within " + per
}

func limitWords(limits []signedop.Limit) string {
	all := make([]string, len(limits))
	for i, l := range limits {
		all[i] = strings.TrimSpace(fmt.Sprintf("%d ops %s", l.Ops, inWords(l.Per)))
	}
	return "at most " + strings.Join(all, ", and ")
}

// notOwn describes a guest that isn't the client's own, if the order is only for those; empty if it is allowed.
// checkStanding compares the evidence with the client's record.
func notOwn(terms signedop.StandingOrder, doc signedop.Document, own *standing.OwnEvidence) op.Obstacle {
	g := doc.Target.Guest
	switch {
	case !terms.Only.Own:
		return op.Obstacle{}
	case g == nil:
		return op.Because("no guest")
	}
	is := func(id signedop.GuestIdentity) bool { return expectsGuest(doc, id) }
	madeByClient := own != nil && own.Stream == client.Stream(terms.Client) && is(own.Guest)
	if madeByClient || slices.ContainsFunc(terms.Guests, is) {
		return op.Obstacle{}
	}
	return op.Becausef("%s %d, but the record shows neither", g.Type, g.VMID)
}

// expectsGuest reports whether a document is for a guest that a standing order lists.
func expectsGuest(doc signedop.Document, id signedop.GuestIdentity) bool {
	g := doc.Target.Guest
	if g == nil || id.VMID != g.VMID || id.Type != g.Type {
		return false
	}
	otherUID := id.UID != "" && doc.Expect.UID != "" && id.UID != doc.Expect.UID
	otherRTime := id.RTime != 0 && doc.Expect.RTime != 0 && id.RTime != doc.Expect.RTime
	if otherUID || otherRTime {
		return false
	}
	if g.Type == op.QEMU {
		sameGeneration := id.VMGenID != "" && id.VMGenID == doc.Expect.VMGenID
		return id.SMBIOSUUID == doc.Expect.SMBIOSUUID && (id.SMBIOSUUID != "" || sameGeneration)
	}
	sameMACs := slices.Equal(slices.Sorted(slices.Values(id.MACs)), slices.Sorted(slices.Values(doc.Expect.MACs)))
	registered := id.UID != "" && id.RTime != 0 && id.UID == doc.Expect.UID && id.RTime == doc.Expect.RTime
	return id.Name == doc.Expect.Name && (len(id.MACs) > 0 || registered) && sameMACs
}

// lifts reports whether an op's standing order lists its guest under kept, and was signed and added after a keep.
func (o *standingOrder) lifts(doc signedop.Document, keptAt time.Time, kept eventstore.Position) bool {
	if o == nil || o.order == nil {
		return false
	}
	terms := o.order.Unverified()
	listed := slices.ContainsFunc(terms.Kept, func(id signedop.GuestIdentity) bool { return expectsGuest(doc, id) })
	return listed && terms.SignedAt.After(keptAt) && o.added > kept
}

// exceeding describes a target that a standing order isn't for, by the facts right before the launch; empty if it is. It
// shares no code with the gate, which could have the same mistake.
func exceeding(terms signedop.StandingOrder, t op.Target, f op.Facts) op.Obstacle {
	switch {
	case !inScope(terms, t, f):
		return op.Becausef("%s, in pool %q and on %v", t, f.Pool, f.Storages)
	case !passesFilters(terms, f):
		return op.Becausef("%s of name %q with tags %v on node %s", t, f.Name, f.Tags, f.Node)
	}
	return op.Obstacle{}
}

// inScope reports whether a standing order covers a target by its pool, its VMID or all of its storages.
func inScope(terms signedop.StandingOrder, t op.Target, f op.Facts) bool {
	on := terms.On
	if on.VMIDs == nil && on.Pools == nil && on.Storages == nil {
		return true // the client's own, wherever they are
	}
	if t.Guest != nil {
		inPool := f.Pool != "" && slices.Contains(on.Pools, f.Pool)
		if inPool || slices.ContainsFunc(on.VMIDs, func(span string) bool { return spanHas(span, t.Guest.VMID) }) {
			return true
		}
	}
	storagesKnown := len(f.Storages) > 0 && f.StoragesUnclear == ""
	elsewhere := func(storage string) bool { return !slices.Contains(on.Storages, storage) }
	return storagesKnown && !slices.ContainsFunc(f.Storages, elsewhere)
}

// spanHas reports whether a span such as "100" or "100-199" includes a VMID.
func spanHas(span string, vmid int) bool {
	from, to, _ := strings.Cut(span, "-")
	first, _ := strconv.Atoi(from)
	last, _ := strconv.Atoi(cmp.Or(to, from))
	return first <= vmid && vmid <= last
}

// passesFilters reports whether a target has the name, tags and node to which a standing order is limited.
func passesFilters(terms signedop.StandingOrder, f op.Facts) bool {
	only := terms.Only
	named := func(pattern string) bool {
		if prefix, wildcard := strings.CutSuffix(pattern, "*"); wildcard {
			return strings.HasPrefix(f.Name, prefix)
		}
		return f.Name == pattern
	}
	missing := func(tag string) bool { return !slices.Contains(f.Tags, tag) }
	nameAllowed := only.Names == nil || slices.ContainsFunc(only.Names, named)
	nodeAllowed := only.Nodes == nil || slices.Contains(only.Nodes, f.Node)
	return nameAllowed && nodeAllowed && !slices.ContainsFunc(only.Tags, missing)
}
