package audit

import (
	"errors"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// recycled holds the guests in the recycle bin.
type recycled struct {
	guests map[op.Nonce]*recycledGuest
	asked  map[string][]op.Nonce // the requests for each stay, by set_aside
	past   map[uint64]pastStay   // by the hash of the stay's stream
	pins   bin.PinRecord
}

// A pastStay remains of a destroyed guest, because a backup can bring the guest back with its marks.
type pastStay struct {
	guest unique.Handle[op.Guest]
	at    int64 // in Unix nanoseconds
}

type recycledGuest struct {
	chain   chain
	damaged bool
	stay    bin.Stay
	marks   []marking
	kept    bool // since the last of marks

	// From the guest's stream.
	orders []stayOrder
	keptBy []string
}

// A stayOrder has what the gate needs of a request that was the order of a guest in the recycle bin.
type stayOrder struct {
	askedBy string
	guest   op.Guest
	class   op.Class
	role    string
	atOnce  bool
}

// A marking is an op that has put a guest into the recycle bin.
type marking struct {
	opID  string
	guest op.Guest
	at    time.Time
}

// clocksApart is how much earlier the record of an op's result can be dated, as another instance may have written it.
const clocksApart = time.Minute

// stay returns what is known of a stay in the recycle bin.
func (a *auditor) stay(setAside op.Nonce) *recycledGuest {
	g := a.bin.guests[setAside]
	if g == nil {
		g = &recycledGuest{}
		if past, found := a.bin.past[a.seen.key(op.BinStream(setAside))]; found {
			g.stay.SetAside = &op.SetAside{SetAside: setAside, Guest: past.guest.Value(), At: time.Unix(0, past.at).UTC()}
		}
		a.bin.guests[setAside] = g
	}
	return g
}

// opInBin notes which ops have put guests into the recycle bin, and kept them.
func (w *opsAuditor) opInBin(ev *eventstore.Recorded, s *opState) {
	if ev.Type != op.TypeSucceeded || !s.op.Started.Class.Recycles() || s.op.Started.Target.Guest == nil {
		return
	}
	started := s.op.Started
	g := w.stay(op.Nonce(started.Intent.Params.SetAside))
	g.kept = started.Class == op.GuestKeep
	if !g.kept {
		g.marks = append(g.marks, marking{s.op.OpID, *started.Target.Guest, s.op.Succeeded.At})
	}
}

// binEvent checks an event about a guest in the recycle bin.
func (a *auditor) binEvent(e *eventstore.Recorded) {
	n, err := op.ParseNonce(strings.TrimPrefix(string(e.Stream), op.BinPrefix))
	if err != nil {
		a.main.find(BadStream, e, "", op.BinPrefix+" and 32 lower-case hex digits", string(e.Stream))
		a.main.counts.Unchecked++
		return
	}

	g := a.stay(n)
	if g.damaged || !g.chain.check(a.main, e) {
		g.damaged = true
		a.main.counts.Unchecked++
		return
	}

	stay, err := g.stay.Apply(n, e.Type, e.Data)
	switch {
	case errors.Is(err, op.ErrUnknownEvent):
		a.main.find(UnknownEvent, e, "", "an event about a guest in the recycle bin", e.Type)
	case err != nil:
		a.main.find(BadEvent, e, "", "an event that can follow", err.Error())
	}

	g.stay, g.damaged = stay, err != nil
	if err == nil && e.Type == op.TypeSetAside {
		s := stay.SetAside
		a.main.checkLed(e, s.Agent, s.Instance, s.Epoch)
		// The guest's wait begins at this time.
		if !a.part && !slices.ContainsFunc(g.marks, func(m marking) bool {
			return m.opID == s.OpID && m.guest == s.Guest && !s.At.Before(m.at.Add(-clocksApart))
		}) {
			expected := "an op that had put this guest into the recycle bin by " + stamp(s.At)
			a.main.find(Contradiction, e, s.OpID, expected, "none on record before")
		}
	}
}

// pinEvent checks an event about pinned backups.
func (a *auditor) pinEvent(e *eventstore.Recorded) {
	if !a.ops.follow(e) {
		return
	}

	pins, err := a.bin.pins.Apply(e.Type, e.Data)
	switch {
	case errors.Is(err, op.ErrUnknownEvent):
		a.main.find(UnknownEvent, e, "", "an event about pinned backups", e.Type)
	case err != nil:
		a.main.find(BadEvent, e, "", "an event that can follow", err.Error())
	}
	a.bin.pins = pins
}

// pinning reports whether the record justifies an op that pins or unpins a backup: it must name the backup's guest and storage.
func (a *auditor) pinning(e *op.Started) bool {
	return e.SubmittedBy == bin.ByBin && a.bin.pins.Covers(e.Target)
}

// setAside returns the record that a writ names; nil if there is none, or if the guest was kept since.
func (a *auditor) setAside(u *signedop.Unverified) *op.SetAside {
	if u == nil {
		return nil
	}
	n := u.UnverifiedDocument().SetAside
	if n == "" {
		return nil
	}
	if g := a.stay(n); !g.kept {
		return g.stay.SetAside
	}
	return nil
}

// recycling returns the requested destroy that justifies an op which puts a guest into the recycle bin, keeps it, or protects its
// backup; nil if there is none on record. The caller must have made the request, or kept the guest.
func (a *auditor) recycling(e *op.Started) *signedop.Document {
	// The guest's state can change between the decision and the claim, so the whole stay counts. See opOnGuest for the launch.
	stay := op.Nonce(e.Intent.Params.SetAside)
	if g := a.bin.guests[stay]; g != nil {
		for _, o := range slices.Backward(g.orders) {
			entitled := o.askedBy == e.SubmittedBy
			if e.Class == op.GuestKeep {
				entitled = slices.Contains(g.keptBy, e.SubmittedBy)
			}
			if entitled {
				target := op.Target{Guest: &o.guest}
				return &signedop.Document{Class: o.class, Target: target, Role: o.role, SetAside: stay, AtOnce: o.atOnce}
			}
		}
	}

	// Older versions have no such stream.
	for _, n := range a.bin.asked[e.Intent.Params.SetAside] {
		r := a.asked[n]
		if r.damaged || r.end.Type != "" {
			continue
		}
		if e.Target.Guest != nil && *r.history.Order.Target.Guest != *e.Target.Guest {
			continue
		}

		entitled := r.history.Made.AskedBy == e.SubmittedBy // people may withdraw it right after the decision
		if e.Class == op.GuestKeep {
			entitled = r.voidedBy == e.SubmittedBy || r.failed
		}
		if entitled {
			return &r.history.Order
		}
	}
	return nil
}

// withdrawn reports whether the request for a guest was withdrawn while the guest was being put into the recycle bin. The op is
// then refused right before its launch.
func (w *opsAuditor) withdrawn(e *op.Started, by eventstore.Position) bool {
	return e.Class == op.GuestSetAside && slices.ContainsFunc(w.bin.asked[e.Intent.Params.SetAside], func(n op.Nonce) bool {
		r := w.asked[n]
		return r.voided > 0 && r.voided < by
	})
}

// setAsideNamed returns what the writs of an op name as set_aside; empty if none does.
func setAsideNamed(events []eventstore.Recorded) op.Nonce {
	for _, e := range events {
		if e.Type != op.TypeStarted {
			continue
		}
		var s op.Started
		if op.Unmarshal(e.Data, &s) != nil {
			continue
		}
		if u, err := signedop.Parse(s.Envelope); err == nil {
			return u.UnverifiedDocument().SetAside
		}
	}
	return ""
}
