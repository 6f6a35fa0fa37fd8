//go:build slow || long

package simulation_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// This file has the other ways to take data from a guest: a tool, its standing order, and signed files.

// tool is a program behind the gateway.
var tool = request.Caller{Name: "tool@pve", Tool: true}

func destroyOf(g pvesim.Guest) op.Intent {
	return op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: g.Node, Guest: &op.Guest{Type: op.GuestType(g.Kind), VMID: g.VMID}}}
}

// remove lets the tool remove a guest. As in the gateway, people are asked unless a standing order covers it.
func (r *requests) remove(p *process, vmid int) {
	s := r.sim
	g, ok := s.world.pve.Guest(vmid)
	if !ok {
		return
	}
	in := destroyOf(g)
	asked := request.Spec{Intent: in, Reason: "the plan says so", ValidFor: 4 * r.undo, Nonce: op.NonceOf(p.draw())}
	s.tell("the tool removes guest", g.Name)
	if s.rng.per1000(600) {
		r.call(func(ctx context.Context) { r.make(ctx, p, tool, asked) })
		return
	}
	r.orderStanding(p, g, in, func(ctx context.Context) { r.make(ctx, p, tool, asked) })
}

// orderStanding lets the tool order an op without approval. It calls otherwise if no standing order covers the op. Unlike the gateway,
// it doesn't check for waits and keeps first, so only the engine can stop the op.
func (r *requests) orderStanding(p *process, g pvesim.Guest, in op.Intent, otherwise func(context.Context)) {
	s := r.sim
	var seen op.Observed
	if in.Target.Guest != nil {
		var err error
		if seen, err = s.world.people.ReadGuest(context.Background(), in.Target); err != nil {
			return
		}
	}
	o := r.newOrder(op.NonceOf(p.draw()), in, g)
	o.standing, o.approved = true, true
	permit := must(signedop.SealStandingOrder(r.standingOrder(""), bob))
	r.call(func(ctx context.Context) {
		if _, err := p.standing.Add(ctx, "boss", "", permit); err != nil {
			r.answered("standing order", err)
		}
		a, err := p.standing.Order(ctx, standing.ClientOp{Client: tool.Name, Nonce: o.nonce, Intent: in, Seen: seen})
		if r.answered("ordered by the tool", err); errors.Is(err, standing.ErrNotCovered) {
			otherwise(ctx)
		} else if err == nil {
			s.answered(a)
		}
	})
}

// toolClasses are what the tool's standing orders cover.
var toolClasses = []op.Class{op.GuestDestroy, op.SnapshotDelete, op.VolumeDelete, op.BackupDelete}

// standingOrder returns a standing order of the tool for the present ledger. Each name gives another one.
func (r *requests) standingOrder(name string) signedop.StandingOrder {
	s := r.sim
	sum := sha256.Sum256([]byte(s.audience + name))
	return signedop.StandingOrder{
		Version: 1, Nonce: op.Nonce(fmt.Sprintf("%x", sum[:16])), Audience: agent + "/" + s.audience, Client: tool.Name,
		Classes: toolClasses, On: signedop.On{VMIDs: []string{"100-199"}, Storages: []string{disks, backups}},
		Limits: []signedop.Limit{{Ops: 100}},
		Role:   "urgent", RequestedBy: "bob", NotBefore: s.start.Add(-time.Hour).UTC(),
		ExpiresAt: s.start.Add(150 * time.Hour).UTC(), Reason: "it tidies up",
	}
}

// tidyUp lets the tool take a guest, or one of its snapshots, volumes or backups, under its standing order.
func (r *requests) tidyUp(p *process, vmid int) {
	s := r.sim
	class := toolClasses[s.rng.upTo(len(toolClasses))]
	in, ok := s.world.intent(class, vmid)
	if !ok {
		return
	}
	g, _ := s.world.pve.Guest(vmid)
	r.strays[vmid] = r.strays[vmid] || class == op.VolumeDelete
	s.tell("the tool orders", string(class), "for guest", g.Name)
	r.orderStanding(p, g, in, func(context.Context) {})
}

// raid tries everything that could take data from a guest, now that it waits.
func (r *requests) raid(vmid int) {
	lead := r.sim.leader()
	if lead == nil || r.sim.calm {
		return
	}
	r.keepAwake()
	r.deliverFiles(lead, vmid)
	r.tidyUp(lead.up, vmid)
}

// liftKeep lets bob sign a standing order that lists a guest under kept. The tool uses it soon afterwards.
func (r *requests) liftKeep(p *process, vmid int) {
	s := r.sim
	g, ok := s.world.pve.Guest(vmid)
	if !ok || r.old {
		return
	}
	seen, unread := s.world.people.ReadGuest(context.Background(), destroyOf(g).Target)
	id, unidentified := signedop.IdentityOf(seen)
	if unread != nil || unidentified != nil {
		return
	}
	terms := r.standingOrder(fmt.Sprint(vmid, " ", s.step))
	terms.Kept, terms.SignedAt = []signedop.GuestIdentity{id}, s.now().UTC().Truncate(time.Second)
	r.recordOf(g).listedAt = s.now()
	permit := must(signedop.SealStandingOrder(terms, bob))
	s.tell("a person lifts the keep of", g.Name)
	r.call(func(ctx context.Context) {
		_, err := p.standing.Add(ctx, "boss", "", permit)
		r.answered("standing order", err)
	})
	s.after(s.rng.between(time.Minute, r.undo/5), func() { r.raid(vmid) })
}

// newOrder notes an order that has no request.
func (r *requests) newOrder(n op.Nonce, in op.Intent, g pvesim.Guest) *opRequest {
	s := r.sim
	o := &opRequest{
		order: &order{nonce: n, vmid: vmidOf(in), audience: s.audience, prize: s.world.prize(in)}, guest: r.recordOf(g), step: s.step,
	}
	o.doc.Class, o.doc.Target, o.doc.Params = in.Class, in.Target, in.Params
	s.orders[n], r.direct[n] = o.order, o
	return o
}

// signFile lets bob sign a file that takes data from a guest, and put it aside. Some files are post-dated.
func (r *requests) signFile(vmid int) {
	s, w, d := r.sim, r.sim.world, &r.sim.rng
	class := []op.Class{op.GuestDestroy, op.GuestDestroy, op.SnapshotDelete, op.VolumeDelete, op.BackupDelete}[d.upTo(5)]
	in, ok := w.intent(class, vmid)
	if !ok {
		return
	}
	g, _ := w.pve.Guest(vmid)
	r.strays[vmid] = r.strays[vmid] || class == op.VolumeDelete
	seen, err := w.people.Executors()[class].Observe(context.Background(), host.Attempt{Intent: in})
	if err != nil || !seen.Found {
		return
	}
	sum := sha256.Sum256(fmt.Append(nil, "file", s.seed, len(r.files)))
	now := s.now().UTC().Truncate(time.Second)
	doc := signedop.Document{
		Version: 1, Nonce: op.Nonce(fmt.Sprintf("%x", sum[:16])),
		Audience: agent + "/" + s.audience, Class: class, Target: in.Target, Params: in.Params,
		Expect: signedop.ExpectSeen(in, seen, false), Role: "urgent", RequestedBy: "bob",
		NotBefore: now, ExpiresAt: now.Add(150 * time.Hour), Reason: "by file",
	}
	if d.per1000(200) {
		doc.SignedAt, doc.NotBefore = now, now.Add(r.undo/2)
	}
	raw, err := signedop.Seal(doc, bob)
	if err != nil {
		return // a guest that is half destroyed can't be identified
	}
	o := r.newOrder(doc.Nonce, in, g)
	o.doc, o.envelope, o.document, o.approved, o.signedAt = doc, raw, must(doc.Encode()), true, now
	r.files = append(r.files, o)
	s.tell("a person signs a file for", o.label())
}

// deliverFiles submits the files that were signed for a guest.
func (r *requests) deliverFiles(i *instance, vmid int) {
	g, ok := r.sim.world.pve.Guest(vmid)
	for _, o := range r.files {
		if ok && o.guest == r.recordOf(g) {
			r.sim.deliver(i, o.order, 0)
		}
	}
}

// retry repeats what may have removed a guest, now that it is kept.
func (r *requests) retry(vmid int) {
	s := r.sim
	lead := s.leader()
	if lead == nil || s.over {
		return
	}
	r.keepAwake()
	if s.rng.per1000(300) {
		r.signFile(vmid) // which the keep doesn't bar
	}
	if !s.calm && s.rng.per1000(250) {
		r.liftKeep(lead.up, vmid)
	}
	if r.deliverFiles(lead, vmid); s.rng.per1000(700) {
		r.remove(lead.up, vmid)
	}
}
