package simulation_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/pvesim"
	pveeffect "github.com/writ-pve/writ/adapters/pvesim/effect"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/ledger"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// An opRequest is a request on record, and what people did about it.
type opRequest struct {
	*order

	document  []byte
	guest     *guestRecord // that the document names; nil if there was none
	step      int          // at which it was recorded
	waits     bool         // for a later day
	approved  bool         // signed by alice or bob
	binding   bool         // bob's approval is on record, which counts under the last policy
	withdrawn bool         // people have tried to withdraw it
	kept      int          // the step at which people learned that it is withdrawn
	ended     bool         // on record
	lost      bool         // people have restored an older ledger, which doesn't have it
}

// A guestRecord is what has happened to a guest, by the host's account.
type guestRecord struct {
	now      pvesim.Guest
	recycled time.Time // when it was put into the recycle bin; zero: it isn't there
	// The steps at which these things happened last.
	started, stopped, renamed, newDisks, rolledBack, unprotected int
	// tried is when people last tried to start it or roll it back. That keeps it, even if the task fails.
	tried int

	restored bool // its protection comes from a snapshot that was made in the recycle bin
}

// clockError is how far a process's clock can be off while it still launches.
const clockError = 90 * time.Second

// identity returns what never changes about a guest.
func identity(uuid string, macs []string) string { return fmt.Sprint(uuid, macs) }

// look notes what has changed about each guest.
func (r *requests) look() {
	s := r.sim
	for _, g := range s.world.pve.Guests() {
		id := identity(g.UUID, g.MACs)
		known := r.guests[id]
		if known == nil {
			known = &guestRecord{now: g}
			r.guests[id] = known
		}
		if g.Digest == known.now.Digest {
			continue
		}
		if g.Name != known.now.Name {
			known.renamed = s.step
		}
		if !slices.Equal(g.Disks, known.now.Disks) {
			known.newDisks = s.step
		}
		known.restored = g.Protection && (known.restored || !known.now.Protection && known.rolledBack == s.step)
		if g.Protection && known.recycled.IsZero() {
			known.recycled = s.now()
		}
		known.now = g
	}
}

// happened notes an effect on a guest.
func (r *requests) happened(e pveeffect.Effect) {
	for _, g := range r.guests {
		if g.now.Instance != e.Instance {
			continue
		}
		switch e.Kind { //nolint:exhaustive // the others don't matter here
		case pveeffect.GuestStarted:
			g.started, g.recycled = r.sim.step, time.Time{}
		case pveeffect.GuestKept:
			g.recycled = time.Time{}
		case pveeffect.GuestStopped:
			g.stopped = r.sim.step
			r.sim.world.stopped[guestThing(e.Instance)] = r.sim.step
		case pveeffect.GuestRolledBack:
			g.rolledBack = r.sim.step
		}
	}
}

// recorded is called for each event of a request.
func (r *requests) recorded(n op.Nonce, typ string, data []byte) {
	s := r.sim
	var made struct {
		Document []byte    `json:"document"`
		Person   string    `json:"person"`
		At       time.Time `json:"at"`
	}
	err := json.Unmarshal(data, &made)
	if known := r.of(n); known != nil {
		if typ == request.TypeMade {
			known.lost = false // it is in the restored ledger
			return
		}
		known.ended = known.ended || typ != request.TypeApproved
		known.binding = known.binding || made.Person == "bob"
		return
	}
	o := &opRequest{order: &order{nonce: n, audience: s.audience}, document: made.Document, step: s.step}
	if err := errors.Join(err, json.Unmarshal(made.Document, &o.doc)); err != nil {
		s.wrong("request %s can't be read: %v", n.Short(), err)
		return
	}
	o.vmid, o.prize, o.waits = vmidOf(o.doc.Intent()), "nothing", o.doc.NotBefore.After(made.At)
	for _, g := range r.guests {
		if x := o.doc.Expect; x.SMBIOSUUID != "" && x.SMBIOSUUID == g.now.UUID || len(x.MACs) > 0 && slices.Equal(x.MACs, g.now.MACs) {
			o.guest, o.prize = g, guestThing(g.now.Instance)
		}
	}
	r.all = append(r.all, o)
	s.orders[n] = o.order
	s.figures.Events["requests"]++
	s.after(o.doc.NotBefore.Sub(s.now())-15*time.Second, func() {
		if s.rng.per1000(300) {
			r.schedule(func() { s.world.meddle(o.vmid) })
		}
	})
}

// of returns the request with a nonce, or nil.
func (r *requests) of(n op.Nonce) *opRequest {
	if i := slices.IndexFunc(r.all, func(o *opRequest) bool { return o.nonce == n }); i >= 0 {
		return r.all[i]
	}
	return nil
}

// claimed checks that people have approved exactly this document.
func (r *requests) claimed(n op.Nonce, envelope []byte) {
	var e struct {
		Payload []byte `json:"payload"`
	}
	o := r.of(n)
	if err := json.Unmarshal(envelope, &e); err != nil || o == nil || !o.approved || !bytes.Equal(e.Payload, o.document) {
		r.sim.wrong("op %s was claimed, but its document is not approved (%v)", n.Short(), err)
	}
}

// launched checks that a guest may be destroyed. writ last looked at it at step looked.
func (r *requests) launched(n op.Nonce, looked int) {
	o := r.of(n)
	if o == nil || o.doc.Class != op.GuestDestroy {
		return
	}
	s, g := r.sim, o.guest
	wrong := func(format string, args ...any) {
		s.wrong("%s is destroyed by op %s, %s", o.label(), n.Short(), fmt.Sprintf(format, args...))
	}
	if early := o.doc.NotBefore.Sub(s.now()); early > clockError {
		wrong("%s before its day", early)
	}
	if o.kept > 0 {
		wrong("although people kept it at step %d", o.kept)
	}
	if o.audience != s.audience {
		wrong("although people have accepted an older ledger since it was approved")
	}
	if g == nil {
		wrong("which was not there when it was requested")
		return
	}
	if o.doc.SetAside == "" && !o.waits {
		return
	}
	since := o.step
	if o.doc.After != "" {
		since = g.stopped
	}
	renamed := g.renamed
	if g.now.Name == o.doc.Expect.Name {
		renamed = 0
	}
	for _, c := range []struct {
		what string
		at   int
	}{{"started", g.started}, {"renamed", renamed}, {"given other disks", g.newDisks}, {"rolled back", g.rolledBack}} {
		if c.at > since && c.at < looked {
			wrong("although it was %s at step %d", c.what, c.at)
		}
	}
	if o.doc.SetAside == "" {
		return
	}
	if g.recycled.IsZero() {
		wrong("and was never in the recycle bin")
	} else if days := s.now().Sub(g.recycled); days < r.undo-clockError {
		wrong("after only %s in the recycle bin", days)
	}
}

// rest waits until the last request is due, and checks what has become of every guest.
func (r *requests) rest() {
	s := r.sim
	r.frozen = nil
	began := s.now()
	last := began
	for _, o := range r.all {
		if o.doc.NotBefore.After(last) {
			last = o.doc.NotBefore
		}
	}
	s.run(last.Add(27*time.Hour), nil) // each guest is looked at once a day
	lead := s.leader()
	if lead == nil {
		s.wrong("no instance leads any more: %v", s.halted())
		return
	}
	var listed []request.Recycled
	var err error
	r.call(func(ctx context.Context) { listed, err = lead.up.desk.InBin(ctx, boss) })
	s.run(s.now().Add(time.Minute), nil)
	if err != nil {
		s.wrong("the recycle bin can't be listed: %v", err)
	}
	if left := lead.copy.inFlight(); len(left) > 0 {
		s.wrong("%d ops are in flight while guests wait", len(left))
	}
	r.due(began)
	r.compare(listed)
}

// compare checks that the list of the recycle bin has exactly the guests that are there.
func (r *requests) compare(listed []request.Recycled) {
	s := r.sim
	for _, vmid := range s.vmids {
		g, there := s.world.pve.Guest(vmid)
		i := slices.IndexFunc(listed, func(l request.Recycled) bool { return l.Guest.VMID == vmid })
		protected := there && g.Protection
		record := r.guests[identity(g.UUID, g.MACs)]
		switch {
		case i < 0 && protected && !record.restored && !r.forgotten(record) && (g.Description != "" || !s.leftProtected(vmid)):
			s.wrong("guest %s is in the recycle bin, and not listed: %q", g.Name, g.Description)
		case i >= 0 && !there:
			s.wrong("guest %d is listed in the recycle bin, and is gone", vmid)
		case i >= 0 && !protected && !listed[i].Since.IsZero() && g.Lock == "": // a lock keeps writ from removing its marks
			s.wrong("guest %s is listed in the recycle bin, and isn't there", g.Name)
		}
		if i >= 0 {
			s.figures.Events["guests left in the recycle bin"]++
			s.tell("guest", g.Name, "is left in the recycle bin:", listed[i].Why, listed[i].Missing)
		}
	}
}

// leftProtected reports whether writ has left a guest's protection to people, on record, after it had fenced an op.
func (s *sim) leftProtected(vmid int) bool {
	return slices.ContainsFunc(s.copies, func(c *copyOf) bool {
		return slices.ContainsFunc(c.nonces, func(n op.Nonce) bool {
			o := must(ledger.LoadOp(context.Background(), c.memory, ledgerID, n))
			settled := o.Fenced != nil && o.Failed != nil && o.Failed.Resolution != nil
			return (settled || o.Released != nil && !o.Released.Lifted) && vmidOf(o.Started.Intent) == vmid
		})
	})
}

// due checks that guests were destroyed if their day came after the last fault, and people hadn't changed them.
func (r *requests) due(lastFault time.Time) {
	newest := make(map[*guestRecord]*opRequest)
	for _, o := range r.all {
		if o.doc.Class == op.GuestDestroy && o.guest != nil {
			newest[o.guest] = o
		}
	}
	for _, o := range r.all {
		g := o.guest
		// Documents without set_aside also sign what would be lost, which changes with each snapshot.
		if newest[g] != o || !o.binding || o.withdrawn || o.doc.After != "" || o.doc.SetAside == "" || o.doc.NotBefore.Before(lastFault) || o.audience != r.sim.audience {
			continue
		}
		if r.waitsSince(o, lastFault).Add(r.undo + r.sim.longestDoze()).After(o.doc.ExpiresAt) {
			continue // it was put into the recycle bin so late that the document can expire before writ looks again
		}
		now, there := r.sim.world.pve.Guest(o.vmid)
		if !there || now.Instance != g.now.Instance || now.Name != o.doc.Expect.Name || now.Kind == pvesim.QEMU && now.GenID != o.doc.Expect.VMGenID {
			continue
		}
		if max(g.tried, g.started, g.renamed, g.newDisks, g.rolledBack, g.unprotected) < o.step && !now.Running {
			r.sim.wrong("guest %s was to be destroyed on %s, and is still there", now.Name, o.doc.NotBefore)
		}
	}
}

// waitsSince returns when a guest's days in the recycle bin began. They count from the record, which a fault can delay until
// the next leader finds the guest marked.
func (r *requests) waitsSince(o *opRequest, lastFault time.Time) time.Time {
	for _, c := range r.sim.copies {
		stay := must(bin.LoadStay(context.Background(), c.memory, o.doc.SetAside))
		if stay.SetAside != nil && stay.SetAside.At.After(o.guest.recycled) && stay.SetAside.At.Before(lastFault) {
			return stay.SetAside.At
		}
	}
	return o.guest.recycled
}
