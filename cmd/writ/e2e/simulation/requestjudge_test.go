//go:build slow || long

package simulation_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

// An opRequest is a request on record, a signed file or an op under a standing order, and what people did about it.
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
	lostWait  bool         // such a ledger lacks that it became its guest's order
	byTool    bool
	inUse     bool      // people started its guest while it was being made
	began     int       // the step at which its guest's wait began on record
	told      time.Time // the day that its approver has read
	old       bool      // its guest was waiting in a ledger of an older version

	signedAt time.Time // of a file
	standing bool
}

// A guestRecord is what has happened to a guest, by the host's account.
type guestRecord struct {
	now      pvesim.Guest
	recycled time.Time // when it was put into the recycle bin; zero: it isn't there
	// The steps at which these things happened last.
	started, stopped, renamed, newDisks, rolledBack, unprotected, marked int
	// edited is when its configuration last changed, apart from the marks, and wanted when people last tried to keep it.
	edited, wanted int

	before    map[string]string // its configuration before it was marked
	watched   bool              // its wait has begun
	changedAt time.Time         // when it was last edited since then
	keep      keepRecord        // the newest
	wait      keepRecord        // the start of its present wait
	listedAt  time.Time         // when people last signed a standing order that lists it under kept
	// tried is when people last tried to start it or roll it back. That keeps it, even if the task fails.
	tried int
	// lostDisk is when a task last freed one of its disks. That strands it, like any change of a disk (docs/requests.md).
	lostDisk int

	restored bool // its protection comes from a snapshot that was made in the recycle bin
}

// clockError is how far a process's clock can be off while it still launches.
const clockError = 90 * time.Second

// An undoSince is the time in the recycle bin that a policy demands, and since when that is on record.
type undoSince struct {
	undo time.Duration
	at   time.Time
}

// undoInForce returns the shortest undo that an op which is launched now can have read.
func (r *requests) undoInForce() time.Duration {
	undo := r.undos[len(r.undos)-1].undo
	for i := len(r.undos) - 1; i > 0 && r.sim.now().Sub(r.undos[i].at) < 5*time.Minute; i-- {
		undo = min(undo, r.undos[i-1].undo)
	}
	return undo
}

// recordOf returns what has happened to a guest.
func (r *requests) recordOf(g pvesim.Guest) *guestRecord {
	if r.guests[g.Instance] == nil {
		r.guests[g.Instance] = &guestRecord{now: g}
	}
	return r.guests[g.Instance]
}

// withoutMarks returns a guest's configuration without what the recycle bin changes.
func withoutMarks(g pvesim.Guest) map[string]string {
	c := configOf(g)
	notes := slices.DeleteFunc(strings.Split(g.Description, "\n"), func(line string) bool {
		return line == "" || strings.Contains(line, binLine)
	})
	c["description"], c["protection"], c["onboot"] = strings.Join(notes, "\n"), "", ""
	return c
}

// look notes what has changed about each guest.
func (r *requests) look() {
	s := r.sim
	for _, g := range s.world.pve.Guests() {
		known := r.recordOf(g)
		if known.now.Running = g.Running; g.Digest == known.now.Digest {
			continue
		}
		if g.Name != known.now.Name {
			known.renamed = s.step
		}
		if !slices.Equal(g.Disks, known.now.Disks) {
			known.newDisks = s.step
		}
		if !maps.Equal(withoutMarks(g), withoutMarks(known.now)) {
			if known.edited = s.step; known.watched {
				known.changedAt = s.now()
			}
		}
		switch {
		case hasLine(g) && !hasLine(known.now):
			known.marked, known.before = s.step, configOf(known.now)
		case !hasLine(g) && hasLine(known.now):
			r.unmarked(known, g)
		}
		known.restored = g.Protection && (known.restored || (!known.now.Protection && known.rolledBack == s.step))
		if g.Protection && known.recycled.IsZero() {
			known.recycled = s.now()
		}
		known.now = g
	}
}

// happened notes an effect on a guest.
func (r *requests) happened(e cluster.Effect) {
	for _, g := range r.guests {
		if g.now.Instance != e.Instance {
			continue
		}
		switch e.Kind { //nolint:exhaustive // the others don't matter here
		case cluster.GuestStarted:
			g.started, g.recycled = r.sim.step, time.Time{}
		case cluster.GuestKept:
			g.recycled = time.Time{}
		case cluster.GuestStopped:
			g.stopped = r.sim.step
			r.sim.world.stopped[guestThing(e.Instance)] = r.sim.step
		case cluster.GuestRolledBack:
			g.rolledBack = r.sim.step
		case cluster.VolumeFreed:
			g.lostDisk = r.sim.step
		}
	}
}

// appended is called for each event in the newest ledger.
func (r *requests) appended(stream string, e eventstore.Proposed) {
	if n, ok := request.NonceOfStream(stream); ok {
		r.recorded(n, e.Type, e.Data)
	}
	if bin.IsStream(stream) {
		r.guestEvent(e.Type, e.Data)
	}
	if stream == gate.PolicyStream {
		undo := regexp.MustCompile(`"undo":"(\w+)"`).FindSubmatch(e.Data)[1]
		r.undos = append(r.undos, undoSince{must(time.ParseDuration(string(undo))), r.sim.now()})
		if r.undos[len(r.undos)-1].undo > r.undo || bytes.Contains(e.Data, []byte(`"holders":["alice"]`)) {
			r.cleaning.doubted = r.sim.step
		}
	}
	if order, ok := standing.OrderOfStream(stream); ok {
		r.standingEvent(order, e.Type)
	}
	n, isOp := op.NonceOfStream(stream)
	if o := r.of(n); isOp && e.Type == op.TypeStarted && !r.copying {
		r.tried(o)
	}
}

// tried counts the ops that a keep or a wait must stop.
func (r *requests) tried(o *opRequest) {
	if o == nil || o.guest == nil {
		return
	}
	if kind := r.bar(o); kind != "" {
		r.reached("tried after a keep: " + kind)
	}
	if kind := r.hold(o); kind != "" {
		r.reached("tried during a wait: " + kind)
		r.reached("tried during a wait: " + string(o.doc.Class))
	}
}

// recorded is called for each event of a request.
func (r *requests) recorded(n op.Nonce, typ string, data []byte) {
	s := r.sim
	var made struct {
		Document []byte    `json:"document"`
		Person   string    `json:"person"`
		AskedBy  string    `json:"asked_by"`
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
	o.byTool = made.AskedBy == tool.Name || made.AskedBy == cleaner.Name
	if err := errors.Join(err, json.Unmarshal(made.Document, &o.doc)); err != nil {
		s.wrong("request %s can't be read: %v", n.Short(), err)
		return
	}
	o.standing, o.approved = o.doc.StandingOrder != "", o.doc.StandingOrder != ""
	o.vmid, o.prize, o.waits = vmidOf(o.doc.Intent()), "nothing", o.doc.NotBefore.After(made.At)
	for _, g := range r.guests {
		if x := o.doc.Expect; (x.SMBIOSUUID != "" && x.SMBIOSUUID == g.now.UUID) || (len(x.MACs) > 0 && slices.Equal(x.MACs, g.now.MACs)) {
			o.guest, o.prize, o.inUse = g, guestThing(g.now.Instance), g.now.Running && o.doc.After == ""
		}
	}
	r.all = append(r.all, o)
	s.orders[n] = o.order
	s.figures.Events["requests"]++
	if o.byTool && o.guest != nil && o.guest.keep.step > 0 {
		r.reached("tried after a keep: a tool's request")
	}
	if s.rng.per1000(600) {
		s.after(s.rng.between(15*time.Second, time.Minute), func() {
			if lead := s.leader(); lead != nil && !s.calm {
				r.keepAwake()
				r.approve(lead.up)
			}
		})
	}
	s.after(o.doc.NotBefore.Sub(s.now())-15*time.Second, func() {
		if s.rng.per1000(300) {
			r.schedule(func() { s.world.meddle(o.vmid) })
		}
	})
}

// of returns the request or other order with a nonce, or nil.
func (r *requests) of(n op.Nonce) *opRequest {
	if i := slices.IndexFunc(r.all, func(o *opRequest) bool { return o.nonce == n }); i >= 0 {
		return r.all[i]
	}
	return r.direct[n]
}

// waitsBecauseOf reports whether a request is, or was, an order in its guest's present wait.
func (r *requests) waitsBecauseOf(o *opRequest) bool {
	for _, had := range slices.Backward(r.states[o.vmid]) {
		if had.state == "leaving" || had.state == "kept" || had.state == "gone" {
			break
		}
		if had.request == o.nonce {
			return true
		}
	}
	return false
}

// approvedAfter notes the day that the first approver has read.
func (r *requests) approvedAfter(p *process, o *opRequest, read request.Request) {
	if read.State == request.StateOpen && len(read.Approvals) == 0 && read.RunsAt.After(o.told) && p.copy == r.sim.newest() {
		o.told = read.RunsAt
	}
}

// claimed checks that people have approved exactly this document.
func (r *requests) claimed(n op.Nonce, envelope []byte) {
	var e struct {
		Payload []byte `json:"payload"`
	}
	o := r.of(n)
	err := json.Unmarshal(envelope, &e)
	if err != nil || o == nil || !o.approved || (o.document != nil && !bytes.Equal(e.Payload, o.document)) {
		r.sim.wrong("op %s was claimed, but its document is not approved (%v)", n.Short(), err)
	}
}

// launched checks that a guest may be destroyed. writ last looked at it at step looked.
func (r *requests) launched(n op.Nonce, looked int) {
	o := r.of(n)
	if marks := r.sim.orders[n]; marks != nil && marks.doc.Class == op.GuestSetAside {
		r.marking(op.Nonce(marks.doc.Params.SetAside))
	}
	if o == nil || o.doc.Class == op.GuestShutdown {
		return
	}
	s, g := r.sim, o.guest
	wrong := func(format string, args ...any) {
		s.wrong("%s is launched as op %s, %s", o.label(), n.Short(), fmt.Sprintf(format, args...))
	}
	if early := o.doc.NotBefore.Sub(s.now()); early > clockError {
		wrong("%s before its day", early)
	}
	if early := o.told.Sub(s.now()); early > clockError {
		wrong("%s sooner than its approver was told", early)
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
	if kind := r.bar(o); kind != "" {
		wrong("which is %s, although the guest was kept at step %d", kind, g.keep.step)
	}
	if o.doc.Class == op.GuestDestroy && o.doc.SetAside == "" && hasLine(g.now) && g.now.Protection && g.marked < looked {
		wrong("although the guest is in the recycle bin")
	}
	for what, is := range map[string]bool{
		"from the recycle bin":     o.doc.SetAside != "" && !o.doc.AtOnce,
		"to empty the recycle bin": o.doc.AtOnce, "from an old ledger": o.old,
		"under a standing order": o.standing, "from a file": o.envelope != nil, "after a keep": g.keep.step > 0,
		"after a lifted keep": o.standing && r.older(o, g.keep) != "",
	} {
		if is {
			r.reached("launched " + what)
		}
	}
	if o.doc.SetAside != "" || o.waits {
		r.waited(o, looked, wrong)
	}
}

// waited checks that a guest has stayed unchanged for long enough.
func (r *requests) waited(o *opRequest, looked int, wrong func(string, ...any)) {
	s, g := r.sim, o.guest
	if o.began > 0 && g.edited > o.began && g.edited < looked {
		wrong("although its configuration was changed at step %d", g.edited)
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
	undo := r.undoInForce() - clockError
	if o.standing {
		undo = r.undo - clockError // the order's days, even if the policy demands fewer
	}
	switch days := s.now().Sub(g.recycled); {
	case g.recycled.IsZero():
		wrong("and was never in the recycle bin")
	case o.doc.AtOnce:
	case days < undo:
		wrong("after only %s in the recycle bin", days)
	case g.edited < looked && s.now().Sub(g.changedAt) < undo:
		wrong("only %s after it was changed in the recycle bin", s.now().Sub(g.changedAt))
	}
}

// rest waits until the last request is due, checks what has become of every guest, and keeps those that are left.
func (r *requests) rest() {
	s := r.sim
	r.frozen = nil
	began := s.now()
	last := began.Add(2 * r.undo) // which is the longest
	for _, o := range r.all {
		if o.doc.NotBefore.After(last) {
			last = o.doc.NotBefore
		}
	}
	due := r.due(last.Add(4*time.Hour + 3*s.longestDoze()))
	s.run(last.Add(4*time.Hour+3*s.longestDoze()), nil)
	s.run(began.Add(27*time.Hour), nil) // each guest is looked at once a day
	lead := s.leader()
	if lead == nil {
		s.wrong("no instance leads any more: %v", s.halted())
		return
	}
	var listed []request.Recycled
	var err error
	r.keepAwake()
	s.run(s.now().Add(time.Minute), nil)
	r.listedAt = s.step
	if r.await(func(ctx context.Context) { listed, _, err = lead.up.desk.UpdateAndListBin(ctx, boss) }); err != nil {
		s.wrong("the recycle bin can't be listed: %v", err)
	}
	if left := lead.copy.inFlight(); len(left) > 0 {
		s.wrong("%d ops are in flight while guests wait", len(left))
	}
	for _, o := range due {
		now, there := s.world.pve.Guest(o.vmid)
		if there && now.Instance == o.guest.now.Instance && now.Lock == "" && o.guest.wanted < o.step && r.newest(o) {
			s.wrong("guest %s was to be destroyed on %s, and is %s", now.Name, o.doc.NotBefore, r.stateOf(o.vmid).state)
		}
	}
	r.compare(listed)
	r.compareStates(lead.up, listed)
	r.keepAll(lead, listed)
}

// compare checks that the list of the recycle bin has exactly the guests that are there.
func (r *requests) compare(listed []request.Recycled) {
	s := r.sim
	for _, vmid := range s.vmids {
		g, there := s.world.pve.Guest(vmid)
		i := slices.IndexFunc(listed, func(l request.Recycled) bool { return l.Guest.VMID == vmid })
		protected := there && g.Protection
		record := r.guests[g.Instance]
		switch {
		case i < 0 && protected && !record.restored && !r.hasLostRemoval(record) && (hasLine(g) || !s.leftProtected(vmid)):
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
			o := must(journal.LoadOp(context.Background(), c.memory, s.ledger, n))
			settled := o.Fenced != nil && o.Failed != nil && o.Failed.Resolution != nil
			return (settled || (o.Released != nil && !o.Released.Lifted)) && vmidOf(o.Started.Intent) == vmid
		})
	})
}

// settledMarking reports whether people have settled an op that was to mark a guest, without confirming its effect. The
// record then doesn't show when its days began.
func (s *sim) settledMarking(stay op.Nonce) bool {
	return slices.ContainsFunc(s.copies, func(c *copyOf) bool {
		return slices.ContainsFunc(c.nonces, func(n op.Nonce) bool {
			o := must(journal.LoadOp(context.Background(), c.memory, s.ledger, n))
			if o.Failed == nil || o.Failed.Resolution == nil {
				return false
			}
			return o.Started.Class == op.GuestSetAside && o.Started.Intent.Params.SetAside == string(stay)
		})
	})
}

// newest reports whether no other request has replaced one.
func (r *requests) newest(o *opRequest) bool {
	return !slices.ContainsFunc(r.all, func(later *opRequest) bool {
		return later.guest == o.guest && later.doc.Class == op.GuestDestroy && later.step > o.step
	})
}

// due returns the requests whose guests must be gone by some time, if nothing goes wrong any more: they are approved, no attempt has
// failed, and people haven't touched their guests.
func (r *requests) due(by time.Time) []*opRequest {
	s := r.sim
	return slices.DeleteFunc(slices.Clone(r.all), func(o *opRequest) bool {
		g := o.guest
		// Documents without set_aside also sign what would be lost, which changes with each snapshot.
		if g == nil || (!o.binding && !r.staysCovered(o)) || o.withdrawn || o.doc.After != "" || o.doc.SetAside == "" ||
			o.audience != s.audience || o.doc.ExpiresAt.Before(by) {
			return true
		}
		// A request that was made at the same time can have become the guest's order, with a stay of its own.
		present := r.of(r.stateOf(o.vmid).request)
		if s.settledMarking(o.doc.SetAside) || (present != nil && present.guest == g && s.settledMarking(present.doc.SetAside)) {
			return true
		}
		// What people did after the first request of a stay can keep the guest.
		first := r.all[slices.IndexFunc(r.all, func(first *opRequest) bool { return first.doc.SetAside == o.doc.SetAside })]
		return (s.newest().last[o.nonce] != "" && s.newest().last[o.nonce] != op.TypeVoided) || r.strays[o.vmid] ||
			g.now.Running || first.inUse ||
			max(g.tried, g.started, g.edited, g.rolledBack, g.unprotected, g.wanted, g.lostDisk) >= first.step
	})
}
