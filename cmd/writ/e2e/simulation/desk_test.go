//go:build slow || long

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
	"github.com/writ-pve/writ/domain/request/requesttest"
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
	// Without Options.Go, the scheduler knows every goroutine. Without MaxPause, dozing doesn't count as an outage.
	service := simulatedService{requesttest.HealthyService{Draw: p.draw}, p, cfg.Store, h}
	p.desk = request.NewDesk(cfg.Identity, cfg.Store, p, p.book, p.engine, h,
		simulatedViews{p}, switchedFreeze{p.standingOrders, s}, service, request.Options{Bin: true})
	p.standing = standing.NewDesk(cfg.Identity, cfg.Store, p, p.book, p.engine, h, p.standingOrders, service)
	ctx = context.WithValue(ctx, callerKey{}, " to tend requests")
	s.calls.Go(func() {
		for p.Wait(ctx, request.ReconcileEvery) == nil {
			_ = p.desk.Reconcile(ctx)
		}
	})
}

// A simulatedService saves its times on its machine, and leaves its traces on the host.
type simulatedService struct {
	requesttest.HealthyService

	process *process
	store   eventstore.Store
	host    asked
}

func (v simulatedService) AliveAt() time.Time { return v.process.of.aliveAt }

func (v simulatedService) SaveAliveAt(now time.Time) { v.process.of.aliveAt = now }

func (v simulatedService) Witness(ctx context.Context, stream string, revision uint64) error {
	s := v.process.sim
	if s.requests.old {
		return nil
	}

	err := s.witness(asking(ctx, "witness", stream), v.store, v.host.Entries(), stream, revision)
	if err == nil && s.requests.losesKeep {
		s.after(time.Second, func() { s.requests.restoreBeforeKeep(stream, revision) })
	}
	return err
}

// A switchedFreeze is a switch, without events or times.
type switchedFreeze struct {
	*standing.Book

	sim *sim
}

func (f switchedFreeze) CheckNotFrozen(context.Context) error        { return f.sim.requests.frozen }
func (switchedFreeze) FrozenAt(context.Context) (time.Time, error)   { return time.Time{}, nil }
func (switchedFreeze) UnfrozenAt(context.Context) (time.Time, error) { return time.Time{}, nil }

// simulatedViews are always built, and their reads can fail like those of the ledger.
type simulatedViews struct{ *process }

func (p simulatedViews) Requests() request.Lister { return openRequests{p.process} }

func (simulatedViews) AwaitRequests(context.Context) error { return nil }

// Repeats finds none, because there is no gateway.
func (simulatedViews) Repeats(context.Context, string, op.Nonce) ([]op.Nonce, error) { return nil, nil }

// Ended has stored no status, so lists fold all streams.
func (simulatedViews) Ended(context.Context, []op.Nonce) map[op.Nonce]request.Ended { return nil }

// LateCalls finds none, because nothing watches the host's tasks.
func (simulatedViews) LateCalls(context.Context) map[op.Nonce][]op.Contested { return nil }

func (p simulatedViews) InBin(ctx context.Context) (all map[int]*bin.Guest, err error) {
	err = store{p.copy, p.process}.read(ctx, "the guests in the recycle bin", func() {
		all = must(requesttest.ScannedViews{Ledger: p.copy.memory}.InBin(context.WithoutCancel(ctx)))
	})
	return all, err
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

// Guests lists no more guests than it must.
func (p simulatedViews) Guests(ctx context.Context) (found []string, err error) {
	err = store{p.copy, p.process}.read(ctx, "the guests that wait", func() {
		for _, stream := range p.copy.guests {
			if must(bin.Load(context.Background(), p.copy.memory, stream)).NeedsCare(p.Now()) {
				found = append(found, stream)
			}
		}
	})
	return found, err
}

// OnGuest also returns the ops that the desk has ordered for other guests.
func (p simulatedViews) OnGuest(ctx context.Context, vmid int, _ time.Time) (found []op.Nonce, err error) {
	err = store{p.copy, p.process}.read(ctx, "the ops on a guest", func() {
		for _, n := range p.copy.nonces {
			if o := p.sim.orders[n]; o == nil || o.vmid == vmid {
				found = append(found, n)
			}
		}
	})
	return found, err
}

// UnfinishedOn lists the ops in flight on the wanted targets, and those whose target the simulation doesn't know.
func (p simulatedViews) UnfinishedOn(ctx context.Context, wanted func(op.Target) bool) ([]op.Nonce, error) {
	all, err := p.pending(ctx)
	return slices.DeleteFunc(all, func(n op.Nonce) bool {
		o := p.sim.orders[n]
		return o != nil && !wanted(o.doc.Target)
	}), err
}

// scan runs a search of the whole ledger as one read.
func (p simulatedViews) scan(ctx context.Context, search func(requesttest.ScannedViews) ([]op.Nonce, error)) (found []op.Nonce, err error) {
	err = store{p.copy, p.process}.read(ctx, "the list of ops", func() { found = must(search(requesttest.ScannedViews{Ledger: p.copy.memory})) })
	return found, err
}

func (p simulatedViews) Attempted(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error) {
	return p.scan(ctx, func(v requesttest.ScannedViews) ([]op.Nonce, error) {
		return v.Attempted(context.WithoutCancel(ctx), vmid, since)
	})
}

func (p simulatedViews) Unsuccessful(ctx context.Context, guest string, since time.Time) ([]op.Nonce, error) {
	return p.scan(ctx, func(v requesttest.ScannedViews) ([]op.Nonce, error) {
		return v.Unsuccessful(context.WithoutCancel(ctx), guest, since)
	})
}

func (p simulatedViews) OpsIn(ctx context.Context, state op.State, vmid int, since time.Time) ([]op.Nonce, error) {
	return p.scan(ctx, func(v requesttest.ScannedViews) ([]op.Nonce, error) {
		return v.OpsIn(context.WithoutCancel(ctx), state, vmid, since)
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
