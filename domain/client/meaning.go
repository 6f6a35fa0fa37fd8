package client

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A Meaning says whether a client means a guest when it names its number.
type Meaning struct {
	Verdict Verdict
	// Own is the event that proves that the client made this very guest; nil if there is none.
	Own *Made
	// Why is the reason, for people. With Means, it is how the client knows the guest.
	Why string
	// Shown is when the client was first shown a guest like this one, which it didn't make; zero with other verdicts
	// than Means.
	Shown time.Time
	// Unseen means that the client was never shown a guest with this VMID.
	Unseen bool
}

// A Verdict says whether a guest is meant.
type Verdict uint8

// The verdicts.
const (
	Means    Verdict = iota + 1
	Unproven         // only people can tell
	Wrong            // another one is meant
)

// intendedGuest returns the guest that a client means by a number, and those that it saw later. That is the last one that it
// made there, or else the first one that it was shown. There must be one.
func (n *vmidHistory) intendedGuest(now time.Time) (sighting, []sighting) {
	known := n.sightings
	for len(known) > 1 && now.Sub(known[1].since) > Memory {
		known = known[1:]
	}
	for i, m := range slices.Backward(known) {
		if m.made != nil {
			return m, known[i+1:]
		}
	}
	return known[0], known[1:]
}

// Judge decides whether a client means the guest that was just found under a number.
func (h *History) Judge(found Guest, now time.Time) Meaning {
	n := h.vmids[found.VMID]
	if n != nil && !n.disguised.IsZero() {
		return unproven("%s didn't create this guest, but gave it another identity on %s, so it is unclear which guest is meant",
			h.Client, formatTime(n.disguised))
	}
	unseen := n == nil || (len(n.sightings) == 0 && n.taken.IsZero())
	if unseen {
		return Meaning{Verdict: Unproven, Unseen: true, Why: h.Client + " has never looked at this guest through writ"}
	}

	var m sighting
	var since []sighting
	match := op.MatchUnknown
	if len(n.sightings) > 0 {
		m, since = n.intendedGuest(now)
		match = m.guest.Compare(found)
	}

	mayBeFound := func(later sighting) bool { return later.guest.Compare(found) >= op.MatchPerhapsSame }
	switch {
	case m.made != nil && match == op.MatchSame && !op.CompareGuests(m.guest.identity(), found.identity()).OnlyByMACs():
		return Meaning{Verdict: Means, Own: m.made, Why: fmt.Sprintf("%s created this guest on %s", h.Client, formatTime(m.made.At))}
	case !n.taken.IsZero():
		return unproven("%s didn't create this guest: it tried to create one on %s, but the number was taken",
			h.Client, formatTime(n.taken))
	case m.made != nil && match != op.MatchOther:
		return unproven("%s created a guest with this number on %s, but this may be a different one", h.Client, formatTime(m.made.At))
	case m.made != nil:
		return wrong("%s made %s there on %s, and this is %s", h.Client, m.guest, formatTime(m.made.At), found)
	case match == op.MatchSame, match == op.MatchPerhapsSame:
		why := fmt.Sprintf("%s didn't create this guest, and first saw it on %s", h.Client, formatTime(m.since))
		return Meaning{Verdict: Means, Shown: m.since, Why: why}
	case m.guest.isPlaceholder():
		return unproven("%s tried to create a guest with this number on %s, but this may be a different one",
			h.Client, formatTime(m.since))
	case match == op.MatchUnknown:
		return unproven("%s may mean an earlier guest with this number", h.Client)
	case match != op.MatchOther && slices.ContainsFunc(since, mayBeFound):
		return unproven("%s knows this number as %s, so the guest was renamed or replaced", h.Client, m.guest)
	}
	return wrong("%s knows this number as %s, but it now belongs to %s", h.Client, m.guest, found)
}

func unproven(format string, args ...any) Meaning {
	return Meaning{Verdict: Unproven, Why: fmt.Sprintf(format, args...)}
}

func wrong(format string, args ...any) Meaning {
	return Meaning{Verdict: Wrong, Why: fmt.Sprintf(format, args...)}
}

// String describes the guest for people.
func (g Guest) String() string {
	name := g.Name
	if name == "" {
		name = "a guest without a name"
	}
	switch {
	case g.UID != "":
		return fmt.Sprintf("%s (uid %s since %s)", name, g.UID, formatTime(time.UnixMilli(g.RTime)))
	case g.SMBIOSUUID != "":
		return fmt.Sprintf("%s (UUID %s)", name, g.SMBIOSUUID)
	case g.VMGenID != "":
		return fmt.Sprintf("%s (generation id %s)", name, g.VMGenID)
	case len(g.MACs) > 0:
		return fmt.Sprintf("%s (MAC %s)", name, g.MACs[0])
	}
	return name
}

func formatTime(t time.Time) string { return t.UTC().Format("2 January 15:04 UTC") }

// OrdersOn returns the orders of a client about one target, newest first.
func (h *History) OrdersOn(t op.Target) []*Order {
	all := slices.Clone(h.byTarget[t.Key()])
	slices.Reverse(all)
	return all
}

// Refuses reports whether the same call was rejected, and still is.
func (h *History) Refuses(in op.Intent, found *Guest, now time.Time) bool {
	return slices.ContainsFunc(h.refused, func(r *Refused) bool {
		inForce := now.Before(r.Until) && r.Nonce == ""
		sameCall := r.Intent.Class == in.Class && r.Intent.Target.Equal(in.Target)
		if !inForce || !sameCall {
			return false
		}
		if r.Guest == nil || found == nil {
			return r.Guest == nil && found == nil
		}
		return r.Guest.Compare(*found) == op.MatchSame
	})
}

// Order returns the order with a nonce, or nil.
func (h *History) Order(n op.Nonce) *Order { return h.orders[n] }

// OrderOf returns the order that a client follows by a task, or nil.
func (h *History) OrderOf(upid string) *Order { return h.byUPID[upid] }

// Newest returns the newest orders, newest first.
func (h *History) Newest(most int) []*Order {
	all := slices.Clone(h.newest[len(h.newest)-min(most, len(h.newest)):])
	slices.Reverse(all)
	return all
}

// Taken reports whether a client was told that a number is taken, and has made no guest there since.
func (h *History) Taken(vmid int) bool {
	n := h.vmids[vmid]
	return n != nil && !n.taken.IsZero()
}
