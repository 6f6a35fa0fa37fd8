package simulation_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// requests are the requests of a history, with what its checks know about them.
type requests struct {
	sim    *sim
	undo   time.Duration
	all    []*opRequest            // in the order in which they were recorded
	guests map[string]*guestRecord // by identity
	frozen error                   // why nothing is destroyed unattended

	calls int       // of people, that haven't ended; guarded by the scheduler's lock
	awake time.Time // until then, processes don't doze
}

// minUndo is the shortest time in the recycle bin that a policy demands.
const minUndo = 5 * time.Hour

// boss may see and withdraw all requests.
var boss = request.Caller{Name: "boss", Owner: "bob", ReadsAll: true, Voids: true}

// ask plays one history in which people request ops.
func ask(seed uint64, verbose io.Writer, into []byte) *sim {
	s := newCarried(seed, verbose, into, 200)
	undo := minUndo * time.Duration(1+s.rng.upTo(2)*6)
	s.requests = newRequests(s, undo)
	s.policies = []gate.PolicyDocument{undoPolicy(undo, "alice", "bob"), undoPolicy(2*undo, "bob"), undoPolicy(undo, "alice")}
	s.lease = undo / 5 // days pass quickly while the leader may be silent
	newWorld(s, false)
	defer s.world.pve.Close()
	s.populate()
	s.after(time.Minute, s.requests.live)
	if d := diceFor(seed, "backup", 0); d.per1000(400) {
		s.after(d.within(undo*5/4), s.requests.restore)
	}
	s.run(s.start.Add(undo*3/2), nil)
	if !s.safety {
		s.settleDown()
		s.requests.rest()
	}
	s.world.finish()
	return s
}

func newRequests(s *sim, undo time.Duration) *requests {
	return &requests{sim: s, undo: undo, guests: make(map[string]*guestRecord)}
}

// undoPolicy returns a policy that puts guests 100 and 101 into the recycle bin.
func undoPolicy(undo time.Duration, holders ...string) gate.PolicyDocument {
	d := policy(holders...)
	role := d.Roles["operator"]
	ends := []op.Class{op.GuestDestroy, op.GuestShutdown}
	role.Allow = []gate.Rule{
		{Classes: ends, On: gate.On{VMIDs: []string{"100-101"}}, Undo: undo.String()},
		{Classes: ends, On: gate.On{VMIDs: []string{"102-199"}}},
	}
	d.Roles["operator"] = role
	return d
}

// live schedules acts and faults again and again.
func (r *requests) live() {
	s := r.sim
	if s.calm {
		return
	}
	s.after(s.rng.between(r.undo/20, r.undo/5), r.live)
	r.schedule(r.act)
}

// schedule spreads some acts and faults over half a minute.
func (r *requests) schedule(act func()) {
	s := r.sim
	if s.calm {
		return
	}
	r.stir()
	for range 1 + s.rng.upTo(4) {
		s.after(s.rng.within(30*time.Second), act)
	}
	for range s.rng.upTo(3) {
		s.after(s.rng.within(30*time.Second), s.disturb)
	}
}

// act lets people do one thing.
func (r *requests) act() {
	s := r.sim
	if s.calm {
		return
	}
	r.stir()
	i := s.instances[s.rng.upTo(len(s.instances))]
	if lead := s.leader(); lead != nil && s.rng.per1000(930) {
		i = lead
	}
	vmid := s.vmids[s.rng.upTo(len(s.vmids))]
	switch n := s.rng.upTo(100); {
	case n >= 88 || i.up == nil:
		s.world.meddle(vmid)
	case n < 30:
		r.ask(i.up)
	case n < 70:
		r.approve(i.up)
	case n < 76:
		r.keep(i.up)
	case n < 81:
		r.submit(i.up)
	case n < 83:
		if r.frozen = nil; s.rng.per1000(300) {
			r.frozen = errors.New("an incident")
		}
	default:
		if left := i.copy.inFlight(); len(left) > 0 {
			s.settle(i, left[s.rng.upTo(len(left))])
		}
	}
}

// call makes a call as a person.
func (r *requests) call(f func(context.Context)) {
	s := r.sim
	s.figures.Events["calls about requests"]++
	ctx := s.caller()
	r.calls++
	s.begin(func() {
		f(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		r.calls--
	})
}

// ask requests the destruction of some guests, one after another.
func (r *requests) ask(p *process) {
	s, d := r.sim, &r.sim.rng
	var all []request.Asked
	for _, vmid := range s.vmids {
		if !d.per1000(350) {
			continue
		}
		g, ok := s.world.pve.Guest(vmid)
		if !ok {
			g = s.world.create(vmid)
		}
		if g.Protection && d.per1000(900) {
			continue // most people don't request it again
		}
		a := request.Asked{
			Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.GuestType(g.Kind), VMID: vmid}}},
			Reason: "it is time", ValidFor: r.undo / 4, ShutDown: g.Running && d.per1000(800), Nonce: op.NonceOf(p.draw()),
		}
		if d.per1000(400) || vmid > 101 && d.per1000(500) {
			a.In = d.within(r.undo).Truncate(time.Second)
		}
		s.tell("guest", g.Name, "is to be destroyed after", a.In.String())
		all = append(all, a)
	}
	r.call(func(ctx context.Context) {
		for _, a := range all {
			if _, err := p.desk.Make(ctx, boss, a); err != nil {
				_, err = p.desk.Make(ctx, boss, a) // the same call again
				r.answered("asked", err)
			}
		}
	})
}

// answered counts an answer.
func (r *requests) answered(what string, err error) {
	s := r.sim
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		what += ", refused"
	}
	s.figures.Answers[what]++
}

// open returns the requests that people believe to be open.
func (r *requests) open() []*opRequest {
	return slices.DeleteFunc(slices.Clone(r.all), func(o *opRequest) bool { return o.ended || o.lost || o.kept > 0 })
}

// approve signs one request, or several with one signature. Sometimes people submit that signature for other requests, too.
func (r *requests) approve(p *process) {
	s, d := r.sim, &r.sim.rng
	open := r.open()
	if len(open) == 0 {
		return
	}
	by := []signedop.Signer{alice, alice, bob, bob, bob, bob, bob, mallory}[d.upTo(8)]
	var signed, others []*opRequest
	for _, o := range open {
		if d.per1000(600) {
			signed = append(signed, o)
		} else {
			others = append(others, o)
		}
	}
	if len(signed) == 0 {
		signed, others = open[:1], open[1:]
	}
	var writs [][]byte
	for _, o := range signed {
		o.approved = o.approved || by != mallory
		writs = append(writs, must(signedop.Assemble(o.document)))
		s.tell("a person signs", o.label())
	}
	given := request.Signature{Key: by.Key().Fingerprint}
	pae := must(signedop.PAEOf(writs[0]))
	if len(writs) > 1 || d.per1000(200) {
		batch := must(signedop.BatchOf(writs...))
		given.Batch, pae = must(batch.Encode()), must(batch.PAE())
	}
	given.Signature = must(by.Sign(pae))
	if d.per1000(300) {
		signed = append(signed, others...)
	}
	r.call(func(ctx context.Context) {
		for _, o := range signed {
			_, err := p.desk.Approve(ctx, boss, o.nonce, given)
			r.answered("approved", err)
		}
	})
}

// keep withdraws a request.
func (r *requests) keep(p *process) {
	s := r.sim
	open := r.open()
	if len(open) == 0 {
		return
	}
	one := open[s.rng.upTo(len(open))]
	s.tell("a person withdraws", one.label())
	// This keeps a guest in the recycle bin, even if there are other requests to destroy it.
	all := slices.DeleteFunc(open, func(o *opRequest) bool {
		return o != one && (one.doc.SetAside == "" || o.doc.SetAside == "" || o.guest != one.guest)
	})
	for _, o := range all {
		o.withdrawn = true
	}
	r.call(func(ctx context.Context) {
		_, err := p.desk.Withdraw(ctx, boss, one.nonce, "it is needed")
		if r.answered("withdrawn", err); err == nil {
			for _, o := range all {
				o.kept = s.step
			}
		}
	})
}

// submit submits an approved document without the desk.
func (r *requests) submit(p *process) {
	open := slices.DeleteFunc(r.open(), func(o *opRequest) bool { return !o.approved })
	if len(open) == 0 {
		return
	}
	o := open[r.sim.rng.upTo(len(open))]
	raw := must(signedop.Seal(o.doc, bob))
	r.sim.tell("a person submits", o.label())
	r.call(func(ctx context.Context) {
		r.sim.answered(p.engine.RunSignedJob(ctx, job.Submission{Intent: o.doc.Intent(), Envelope: raw, SubmittedBy: "caller"}))
	})
}

// change changes a guest at random, and returns what happened to it.
func (r *requests) change(g pvesim.Guest) (what string) {
	s, w, d := r.sim, r.sim.world, &r.sim.rng
	path := fmt.Sprintf("/api2/json/nodes/%s/%s/%d/", g.Node, g.Kind, g.VMID)
	name, disk := "name", "scsi"
	if g.Kind == pvesim.LXC {
		name, disk = "hostname", "mp"
	}
	known := r.guests[identity(g.UUID, g.MACs)]
	switch n := d.upTo(14); n {
	case 0, 1, 2:
		what, known.tried = "is started", s.step
		w.byRoot(g.Node, "POST", path+"status/start", "")
		if d.per1000(700) { // only its tasks show that later
			s.after(d.between(10*time.Second, 2*time.Minute), func() { w.byRoot(g.Node, "POST", path+"status/stop", "") })
		}
	case 3, 4:
		what = "is stopped"
		w.byRoot(g.Node, "POST", path+"status/stop", "")
	case 5:
		what = "is renamed"
		w.made++
		w.byRoot(g.Node, "PUT", path+"config", fmt.Sprintf("%s=web-%d", name, w.made))
	case 6:
		what = "gets another disk"
		value := disks + ":1"
		if g.Kind == pvesim.LXC {
			value += ",mp=/srv"
		}
		w.byRoot(g.Node, "PUT", path+"config", fmt.Sprintf("%s%d=%s", disk, 2+d.upTo(4), value))
	case 7, 8:
		what = "migrates"
		target := w.names[d.upTo(3)]
		if g.Kind == pvesim.QEMU {
			w.byRoot(g.Node, "POST", path+"migrate", "target="+target+"&with-local-disks=1")
		} else if err := w.pve.MoveGuest(g.VMID, target); err != nil {
			panic(err)
		}
	case 9, 10:
		if len(g.Snapshots) > 0 {
			what, known.tried = "is rolled back", s.step
			w.byRoot(g.Node, "POST", path+"snapshot/"+g.Snapshots[0]+"/rollback", "")
		} else {
			what = "has a snapshot made"
			w.byRoot(g.Node, "POST", path+"snapshot", "snapname=s0")
		}
	case 11, 12:
		what = "is destroyed"
		if w.pve.DestroyGuest(g.VMID); n == 12 {
			what = "is destroyed and made again"
			w.create(g.VMID)
		}
	case 13:
		what = "is not protected any more"
		r.guests[identity(g.UUID, g.MACs)].unprotected = s.step
		w.byRoot(g.Node, "PUT", path+"config", "delete=protection")
	}
	return what
}
