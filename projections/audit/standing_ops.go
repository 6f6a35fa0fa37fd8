package audit

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// opUnderStanding follows an op that a program ordered under a standing order.
func (w *opsAuditor) opUnderStanding(ev *eventstore.Recorded, s *opState) {
	if s.op.Started == nil || s.op.Started.Standing == nil {
		return
	}

	under, started := s.op.Started.Standing, s.op.Started
	var u *usedOp
	var terms signedop.StandingOrder
	var counted op.Digest
	o := w.standing.orders[under.Order]
	damaged := o != nil && o.damaged
	if o != nil && o.order != nil {
		terms = o.order.Unverified()
	}
	if o != nil && o.hasUse(under.Use) && o.uses[under.Use-1].Nonce == s.op.Nonce {
		u, counted = o.ops[under.Use-1], o.uses[under.Use-1].Document
	}

	exceeds := func(expected, found string) {
		if !damaged {
			w.find(StandingExceeded, ev, s.op.OpID, expected, found)
		}
	}

	switch ev.Type {
	case op.TypeStarted:
		if u == nil {
			exceeds("an op that was counted against its standing order", "an op that was not counted there")
		} else if counted != started.PayloadSHA256 {
			exceeds("the document that was counted against its standing order", "a document that was not counted there")
		}
	case op.TypeLaunching:
		if u != nil {
			u.announce, u.at = ev.Position, s.op.Launching.At
		}
		if why := exceeding(terms, started.Target, withSeen(s.op.Launching.Facts, started.Intent, s.op.Launching.Observed)); why.Exists() {
			exceeds("a target that the standing order is for", why.String())
		}
		if !damaged {
			w.checkDays(ev, s, terms)
		}
	case op.TypeTaskRunning, op.TypeSucceeded, op.TypeFailed:
		if u != nil && (s.op.Failed == nil || s.op.Failed.Effect != op.EffectNone) {
			u.sent, u.done = true, s.op.Succeeded != nil
		}
	}
}

// madeKey identifies the event by which a client made a guest.
func (a *auditor) madeKey(stream string, revision uint64, g signedop.GuestIdentity) uint64 {
	return a.seen.key(fmt.Sprintf("%s %d %+v", stream, revision, g))
}

// snapshotKey identifies a snapshot that a client made.
func (a *auditor) snapshotKey(name string, s client.Snapshot) uint64 {
	return a.seen.key(fmt.Sprintf("%s %+v", name, s))
}

// clientMade records a guest that a client made.
func (w *opsAuditor) clientMade(e *eventstore.Recorded, made *client.MadeGuest) {
	if guest, err := standing.IdentityOf(made.Guest); err == nil {
		w.standing.made.add(w.madeKey(string(e.Stream), uint64(e.Revision), guest))
	}
}

// clientDisguised records a guest that may look like the client's own from then on.
func (w *opsAuditor) clientDisguised(e *eventstore.Recorded, d *client.Disguised) {
	w.standing.disguises = append(w.standing.disguises, disguise{string(e.Stream), d.VMID, uint64(e.Revision), e.Position})
}

// disguised reports whether an op's guest may have been another's, and only looked like one that the client made.
func (s *standingOrders) disguised(u *usedOp) bool {
	return slices.ContainsFunc(s.disguises, func(d disguise) bool {
		sameGuest := d.stream == u.own.Stream && d.vmid == u.own.Guest.VMID
		return sameGuest && d.revision > u.own.Revision && d.at < u.event.position
	})
}

// checkUse runs the checks of an op that don't depend on the other ops of its standing order.
func (a *auditor) checkUse(o *standingOrder, u *usedOp, exceeds func(u *usedOp, expected, found string)) {
	terms := o.order.Unverified()
	if u.own != nil && !a.part && !a.standing.made.has(a.madeKey(u.own.Stream, u.own.Revision, u.own.Guest)) {
		exceeds(u, "a guest that the client has made, by its own record", "a record that does not say so")
	}
	if u.snapshot != nil && !a.part && !a.standing.made.has(a.snapshotKey(terms.Client, *u.snapshot)) {
		exceeds(u, "a snapshot that the client has made, by its record", "a record that does not say so")
	}
	if u.own != nil && a.standing.disguised(u) {
		exceeds(u, "a guest that the client has made", "one whose identity the client may have changed to match its own guest")
	}
	switch {
	case !u.sent:
	case o.voided > 0 && o.voided < u.announce:
		exceeds(u, "no request announced after the standing order was withdrawn", "one that has reached the host")
	case a.standing.frozenAt(u.announce):
		exceeds(u, "no request announced while all standing orders are frozen", "one that has reached the host")
	case !u.waits && !u.at.Before(terms.ExpiresAt):
		exceeds(u, "no request after "+stamp(terms.ExpiresAt), "one of "+stamp(u.at))
	}
}

// checkStanding reports requests that reached the host although their standing order didn't allow them. It runs after all
// events were read.
func (a *auditor) checkStanding() {
	type number struct {
		client string
		vmid   int
	}
	type destroyed struct {
		guest signedop.GuestIdentity
		op    *usedOp
	}
	exceeds := func(u *usedOp, expected, found string) {
		a.main.find(StandingExceeded, u.event.recorded(), "", expected, found)
	}

	numbers := make(map[number][]destroyed)
	for _, o := range a.standing.orders {
		if o.damaged || o.order == nil {
			continue
		}

		terms := o.order.Unverified()
		var sent []*usedOp
		for i, u := range o.ops {
			if u == nil {
				continue
			}
			a.checkUse(o, u, exceeds)
			if !u.sent || u.waits {
				continue // dates, limits and reuse apply to its count: a freeze can bunch such launches together
			}
			sent = append(sent, u)
			if g := o.uses[i].Destroys; g != nil {
				n := number{terms.Client, g.VMID}
				numbers[n] = append(numbers[n], destroyed{*g, u})
			}
		}

		slices.SortFunc(sent, func(x, y *usedOp) int { return x.at.Compare(y.at) })
		times := make([]time.Time, 0, len(sent))
		for _, u := range sent {
			times = append(times, u.at)
			if over := overLimit(terms.Limits, times); over.Exists() {
				exceeds(u, limitWords(terms.Limits), over.String()+" launched")
			}
		}
	}

	for n, all := range numbers {
		slices.SortFunc(all, func(x, y destroyed) int { return x.op.at.Compare(y.op.at) })
		for i := 1; i < len(all); i++ {
			// A destroyed guest doesn't come back: the next one is another guest, even if a tool gave it the
			// same identity.
			now, before := all[i], all[i-1]
			anotherGuest := before.op.done || !now.guest.Same(before.guest)
			if anotherGuest && now.op.at.Sub(before.op.at) < gate.VMIDCooldown {
				a.main.find(StandingExceeded, now.op.event.recorded(), "", secondGuest(n.client, n.vmid),
					fmt.Sprintf("one %s after the first", now.op.at.Sub(before.op.at)))
			}
		}
	}
}

// standingEvent checks an event about standing orders.
func (a *auditor) standingEvent(e *eventstore.Recorded) {
	order, ofOne := standing.OrderOfStream(string(e.Stream))
	var s *standingOrder
	c := &a.standing.register
	switch {
	case ofOne:
		if s = a.standing.orders[order]; s == nil {
			s = &standingOrder{}
			a.standing.orders[order] = s
		}
		c = &s.chain
	case string(e.Stream) != standing.Register:
		a.main.find(BadStream, e, "", standing.StreamPrefix+" and a nonce of 32 to 128 lower-case hex digits", string(e.Stream))
		a.main.counts.Unchecked++
		return
	}

	bad := func(kind Kind, expected, found string) {
		if s != nil {
			s.damaged = true
		}
		a.main.find(kind, e, "", expected, found)
	}
	if !c.check(a.main, e) {
		if s != nil {
			s.damaged = true
		}
		a.main.counts.Unchecked++
		return
	}

	ev, err := standing.Decode(e.Type, e.Data)
	switch {
	case errors.Is(err, op.ErrUnknownEvent):
		bad(UnknownEvent, "an event about standing orders", e.Type)
		return
	case err != nil:
		bad(BadEvent, "data in the form of "+e.Type, err.Error())
		return
	}

	if h := standing.HeaderOf(ev); h.Epoch > 0 {
		a.main.checkLed(e, h.Agent, h.Instance, h.Epoch)
	}
	switch ev := ev.(type) {
	case *standing.Listed, *standing.Frozen, *standing.Unfrozen:
		if ofOne {
			bad(Contradiction, "an event of one standing order", e.Type)
			return
		}
		a.registerEvent(e, ev)
	case *standing.Made:
		a.standingMade(e, order, s, ev, bad)
	case *standing.Used:
		if s == nil || s.order == nil || s.voided > 0 {
			bad(StandingExceeded, "an op counted against a standing order that is on record and not withdrawn", "one that is not")
			return
		}
		a.standingUsed(e, order, s, ev, bad)
	case *standing.Voided:
		if s == nil || s.voided > 0 || ev.Order != order {
			bad(EventAfterEnd, "one end of a standing order", e.Type)
			return
		}
		s.voided = e.Position
	}
}

func (a *auditor) registerEvent(e *eventstore.Recorded, ev standing.Event) {
	frozen := len(a.standing.freezes) > 0 && a.standing.freezes[len(a.standing.freezes)-1].to == 0
	switch ev := ev.(type) {
	case *standing.Frozen:
		a.standing.freeze = ev.Freeze
		if !frozen {
			a.standing.freezes = append(a.standing.freezes, interval{from: e.Position})
		}
	case *standing.Unfrozen:
		u, err := signedop.ParseUnfreeze(ev.Envelope)
		endsCurrent := frozen && ev.Freeze == a.standing.freeze
		if err != nil || !endsCurrent || u.Unverified().Freeze != ev.Freeze {
			found := fmt.Sprintf("an end of freeze %d", ev.Freeze)
			a.main.find(Contradiction, e, "", "a signed end of the current freeze", found)
			return
		}
		a.checkAccepted(e, ev.PolicySerial, ev.At, ev.Signers, func(at time.Time, p *gate.Policy) gate.Acceptance {
			return gate.EndFreeze(at, p, a.snapshot.site(ev.Agent), u)
		})
		a.standing.freezes[len(a.standing.freezes)-1].to = e.Position
	}
}

func (a *auditor) standingMade(
	e *eventstore.Recorded, order op.Nonce, s *standingOrder, ev *standing.Made, bad func(Kind, string, string),
) {
	var u *signedop.Unproven[signedop.StandingOrder]
	err := errors.New("it is in another stream")
	if s != nil {
		u, err = signedop.ParseStandingOrder(ev.Envelope)
	}
	switch {
	case err != nil:
		bad(BadEvent, "a standing order", err.Error())
	case s.order != nil || s.voided > 0:
		bad(EventAfterEnd, "one beginning of a standing order, before its end", e.Type)
	case u.Nonce() != order:
		bad(Contradiction, "the standing order whose stream it is", "one of nonce "+u.Nonce().Short())
	default:
		a.main.counts.StandingOrders++
		s.renewed = a.standing.renewedUses(u.Unverified())
		s.order, s.added = u, e.Position
		a.checkAccepted(e, ev.PolicySerial, ev.At, ev.Signers, func(at time.Time, p *gate.Policy) gate.Acceptance {
			return gate.AcceptStandingOrder(at, p, a.snapshot.site(ev.Agent), u)
		})
	}
}

// checkAccepted asks the gate again whether enough people signed.
func (a *auditor) checkAccepted(
	e *eventstore.Recorded, serial uint64, at time.Time, signers []op.Signer,
	ask func(time.Time, *gate.Policy) gate.Acceptance,
) {
	p := a.policyNamed(e, serial)
	if p == nil {
		return
	}
	d := ask(at, p.policy)
	if !d.Accepted() {
		d = ask(at.Add(-claimDelay), p.policy)
	}
	if !d.Accepted() || !slices.Equal(d.Signers, signers) {
		found := fmt.Sprintf("decided again: %s: %s", d.Reason, d.Detail)
		a.main.find(DecisionDiffers, e, "", "signed by enough authorized people, as on record", found)
		return
	}
	a.main.counts.Signatures += uint64(len(signers))
}

// standingUsed checks that a counted op fits its standing order and the order's limits.
func (a *auditor) standingUsed(
	e *eventstore.Recorded, order op.Nonce, s *standingOrder, ev *standing.Used, bad func(Kind, string, string),
) {
	doc, err := request.ParseDocument(ev.Document)
	switch {
	case err != nil:
		bad(BadEvent, "the document of an op", err.Error())
		return
	case op.DigestOf(ev.Document) != ev.DocumentSHA256 || doc.Nonce != ev.Nonce || doc.StandingOrder != order:
		bad(Contradiction, "the document of the op that is counted", "another one")
		return
	}

	a.main.counts.StandingUses++
	terms := s.order.Unverified()
	use := gate.StandingUse{Nonce: ev.Nonce, Document: ev.DocumentSHA256, At: ev.At, Destroys: guestTaken(doc)}
	if ev.Own != nil {
		use.Made = &ev.Own.Guest
	}
	if made, expected := ev.Snapshot, doc.Expect.Snapshot; made != nil && expected != nil {
		use.OwnSnapshot = expectsGuest(doc, made.Guest) && made.Name == doc.Params.Snapshot && made.Time == expected.Time
	}
	if ev.DestroyedHere != nil {
		use.DestroyedHere = *ev.DestroyedHere
	}

	counted := use.At
	if n := len(s.times); n > 0 && counted.Before(s.times[n-1]) {
		counted = s.times[n-1] // a use that is dated back must not escape a limit
	}
	s.uses, s.times = append(s.uses, use), append(s.times, counted)
	s.ops = append(s.ops, &usedOp{event: placeOf(e), own: ev.Own, snapshot: ev.Snapshot, waits: doc.SetAside != ""})

	exceeds := func(expected, found string) { a.main.find(StandingExceeded, e, "", expected, found) }
	if doc.RequestedBy != terms.Client || !slices.Contains(terms.Classes, doc.Class) {
		exceeds(fmt.Sprintf("%v for %s", terms.Classes, terms.Client), fmt.Sprintf("%s for %s", doc.Class, doc.RequestedBy))
	}
	if !ev.At.Before(terms.ExpiresAt) || ev.At.Before(terms.NotBefore.Add(-gate.MaxClockSkew)) {
		exceeds(fmt.Sprintf("ops from %s until %s", stamp(terms.NotBefore), stamp(terms.ExpiresAt)), "one counted at "+stamp(ev.At))
	}
	if over := overLimit(terms.Limits, s.times); over.Exists() {
		exceeds(limitWords(terms.Limits), over.String()+" counted")
	} else if over := s.overRenewedLimit(); over.Exists() {
		exceeds(limitWords(terms.Limits), over.String())
	}

	if expected, found := skipsBin(terms, doc, ev.At); expected != "" {
		exceeds(expected, found)
	}
	if before := ev.DestroyedHere; before != nil && use.Destroys != nil && ev.At.Sub(*before) < gate.VMIDCooldown {
		found := fmt.Sprintf("one %s after the first, according to the service", ev.At.Sub(*before))
		exceeds(secondGuest(terms.Client, use.Destroys.VMID), found)
	}

	matchesName := func(pattern string) bool {
		matches, _ := path.Match(pattern, doc.Params.Snapshot) // a malformed pattern matches nothing
		return matches
	}
	if names := terms.Only.Snapshots; len(names) > 0 && !slices.ContainsFunc(names, matchesName) {
		exceeds("a snapshot named "+strings.Join(names, " or "), "snapshot "+doc.Params.Snapshot)
	}
	if terms.Only.OwnSnapshots && !use.OwnSnapshot {
		exceeds("a snapshot that the client has made", "another one")
	}
	if why := notOwn(terms, doc, ev.Own); why.Exists() {
		exceeds("a guest that the client has made, or that the order lists", why.String())
	}
}
