package simulation_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/restore"
	"github.com/writ-pve/writ/domain/standing"
)

// witness leaves the trace of an event on the host, as the service does. Its index leads to no earlier events.
func (s *sim) witness(ctx context.Context, store journal.Ledger, entries host.Entries, stream string, revision uint64) error {
	noEarlier := func(ctx context.Context) ([]restore.TraceRef, eventstore.Position, error) {
		end, err := store.Newest(ctx)
		return nil, end, err
	}

	traces, err := restore.NewTraces(ctx, store, entries, s.accepted, noEarlier)
	if err != nil {
		return err
	}
	if err := traces.Add(ctx, stream, revision); err != nil {
		return err
	}
	return traces.Sync(ctx, true)
}

// serveRequests opens the request desk of a process.
func (p *process) serveRequests(ctx context.Context, cfg *engine.Config, h asked) {
	s := p.sim
	p.desk = must(request.NewDesk(request.Config{
		Identity: cfg.Identity, Store: cfg.Store, Policies: p.book, Engine: p.engine, Host: h, Bin: true, Requests: openRequests{p},
		Guests: p.guestsInCare, AliveAt: p.of.aliveAt, SaveAliveAt: func(now time.Time) { p.of.aliveAt = now },
		Witness: func(ctx context.Context, stream string, revision uint64) error {
			if s.requests.old {
				return nil
			}
			err := s.witness(asking(ctx, "witness", stream), cfg.Store, h.Entries(), stream, revision)
			if err == nil && s.requests.losesKeep {
				s.after(time.Second, func() { s.requests.restoreBeforeKeep(stream, revision) })
			}
			return err
		},
		OnGuest: p.opsOnGuest, Clock: p, Random: p.draw, CheckSpace: func() error { return nil },
		UnfinishedOn: p.unfinishedOn, Attempted: p.attempted, Unsuccessful: p.unsuccessful, OpsIn: p.opsIn,
		StandingOrders: p.standingOrders,
		Frozen:         func(context.Context) error { return s.requests.frozen },
	}))
	p.standing = must(standing.NewDesk(standing.Config{
		Identity: cfg.Identity, Store: cfg.Store, Book: p.standingOrders,
		Policies: p.book, Engine: p.engine, Host: h, Clock: p, CheckSpace: func() error {
			return nil
		},
	}))
	ctx = context.WithValue(ctx, callerKey{}, " to tend requests")
	s.calls.Go(func() {
		for p.Wait(ctx, request.ReconcileEvery) == nil {
			_ = p.desk.Reconcile(ctx)
		}
	})
}

// openRequests lists the open requests, and sometimes one that has ended.
type openRequests struct{ by *process }

func (l openRequests) Open(ctx context.Context) (open []op.Nonce, err error) {
	err = store{l.by.copy, l.by}.read(ctx, "open requests", func() {
		for _, o := range l.by.sim.requests.all {
			if !o.lost && (!o.ended || l.by.sim.rng.per1000(50)) {
				open = append(open, o.nonce)
			}
		}
	})
	return open, err
}

func (l openRequests) List(ctx context.Context, _ string, q request.Query) (open []op.Nonce, _ string, err error) {
	if q.Guest != "" {
		all, err := l.ofGuest(ctx, q.Guest)
		return all, "", err
	}

	open, err = l.Open(ctx)
	return open[:min(len(open), q.Limit)], "", err
}

// Call finds nothing, because there is no gateway.
func (openRequests) Call(context.Context, op.Nonce) (*client.Order, error) {
	return nil, nil //nolint:nilnil // as the interface demands
}

func (l openRequests) WithPrefix(ctx context.Context, prefix string) (found []op.Nonce, err error) {
	err = store{l.by.copy, l.by}.read(ctx, "the requests with an id", func() {
		for _, o := range l.by.sim.requests.all {
			if !o.lost && strings.HasPrefix(string(o.nonce), prefix) {
				found = append(found, o.nonce)
			}
		}
	})
	return found, err
}

// ofGuest lists the requests for a VMID as the service does: open ones first, then the newest.
func (l openRequests) ofGuest(ctx context.Context, vmid string) ([]op.Nonce, error) {
	var open, ended []op.Nonce
	err := store{l.by.copy, l.by}.read(ctx, "a guest's requests", func() {
		for _, o := range slices.Backward(l.by.sim.requests.all) {
			switch {
			case o.lost || strconv.Itoa(o.vmid) != vmid:
			case o.ended:
				ended = append(ended, o.nonce)
			default:
				open = append(open, o.nonce)
			}
		}
	})
	return append(open, ended...), err
}

// guestsInCare lists no more guests than it must.
func (p *process) guestsInCare(ctx context.Context) (found []string, err error) {
	err = store{p.copy, p}.read(ctx, "the guests that wait", func() {
		for _, stream := range p.copy.guests {
			if must(bin.Load(context.Background(), p.copy.memory, stream)).NeedsCare(p.Now()) {
				found = append(found, stream)
			}
		}
	})
	return found, err
}

// opsOnGuest also returns the ops that the desk has ordered for other guests.
func (p *process) opsOnGuest(ctx context.Context, vmid int, _ time.Time) (found []op.Nonce, err error) {
	err = store{p.copy, p}.read(ctx, "the ops on a guest", func() {
		for _, n := range p.copy.nonces {
			if o := p.sim.orders[n]; o == nil || o.vmid == vmid {
				found = append(found, n)
			}
		}
	})
	return found, err
}

// unfinishedOn lists the ops in flight on the wanted targets, and those whose target the simulation doesn't know.
func (p *process) unfinishedOn(ctx context.Context, wanted func(op.Target) bool) ([]op.Nonce, error) {
	all, err := p.pending(ctx)
	return slices.DeleteFunc(all, func(n op.Nonce) bool {
		o := p.sim.orders[n]
		return o != nil && !wanted(o.doc.Target)
	}), err
}

// listOps is the service's list of ops, newest first. That list takes the target of an unclaimed op from its request.
func (p *process) listOps(ctx context.Context, since time.Time, wanted func(op.State, request.Status) bool) (found []op.Nonce, err error) {
	err = store{p.copy, p}.read(ctx, "the list of ops", func() {
		ctx, ledger := context.WithoutCancel(ctx), p.copy.memory
		for _, n := range slices.Backward(p.copy.nonces) {
			in := request.Streams{Op: must(journal.LoadOp(ctx, ledger, ledger.LedgerID(), n))}
			began := in.Op.Since
			if in.Op.Started != nil {
				began = in.Op.Started.At
			} else {
				in.Request = must(request.Load(ctx, ledger, n))
			}

			if !began.Before(since) && wanted(in.Op.State, request.StatusOf(in, nil, began)) {
				found = append(found, n)
			}
		}
	})
	return found, err
}

func (p *process) attempted(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	return p.listOps(ctx, since, func(state op.State, s request.Status) bool { return !state.Final() && s.Target.Owner() == vmid })
}

func (p *process) unsuccessful(ctx context.Context, guest string, since time.Time) ([]op.Nonce, error) {
	return p.listOps(ctx, since, func(state op.State, s request.Status) bool {
		isOnGuest := s.Target.Guest != nil && (s.Name == guest || strconv.Itoa(s.Target.Owner()) == guest)
		return state != op.StateSucceeded && isOnGuest
	})
}

func (p *process) opsIn(ctx context.Context, wanted op.State, vmid int, since time.Time) ([]op.Nonce, error) {
	return p.listOps(ctx, since, func(state op.State, s request.Status) bool {
		return state == wanted && s.Target.Guest != nil && s.Target.Owner() == vmid
	})
}

// doze prolongs the waits of a process while nothing happens, so that days pass quickly. keepAwake ends that.
func (r *requests) doze(c *call, d *dice, now time.Time) {
	if c.due.Sub(now) < 900*time.Millisecond || now.Before(r.awake) || r.calls > 0 {
		return
	}
	if lead := r.sim.leader(); lead != nil && (!r.sim.rests(lead.copy) || len(lead.copy.standing()) > 0) {
		return
	}
	c.soon, c.due = c.due, now.Add(d.between(r.sim.lease/8, r.sim.longestDoze()))
}

func (s *sim) longestDoze() time.Duration { return s.lease / 3 }

// keepAwake keeps all processes awake for a while.
func (r *requests) keepAwake() {
	now := r.sim.now()
	r.awake = now.Add(15 * time.Second)
	for _, c := range r.sim.parked {
		if !c.soon.IsZero() {
			c.due, c.soon = c.soon, time.Time{}
		}
	}
}
