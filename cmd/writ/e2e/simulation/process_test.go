//go:build slow || long

package simulation_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

// An instance is one instance of the service across restarts.
type instance struct {
	name   string
	starts int
	skew   time.Duration // of its machine's clock
	up     *process      // nil while none is running
	copy   *copyOf       // the ledger that it uses
	coming bool          // its next process is on its way

	aliveAt time.Time // when its desk last worked
}

// A process is one process of an instance.
type process struct {
	sim    *sim
	of     *instance
	name   string
	copy   *copyOf
	engine *engine.Engine
	book   *engine.PolicyBook
	clock  func() time.Time // its own, so that the count of reads follows from the seed
	skew   time.Duration

	deposed deposedNode

	// These are nil unless people request ops.
	desk           *request.Desk
	standing       *standing.Desk
	standingOrders *standing.Book

	dead                           bool // written under the scheduler's lock
	pausedUntil, storeCut, hostCut time.Time
	busy                           bool // it is enforcing its policy
	leaving                        bool
	heldAt                         time.Time // see holdClock
	heldStep                       int
	termOver                       <-chan struct{} // nil unless it has led since the clock was last held
	heard                          uint64          // the newest epoch that it knows
	launched                       map[string]bool
	drawn, secrets                 uint64
	endViews                       context.CancelFunc
}

// heldNoLonger is longer than the host ever delays an accepted request.
const heldNoLonger = 100 * time.Second

const appendTimeout = 10 * time.Second

func (p *process) paused(now time.Time) bool { return now.Before(p.pausedUntil) }

// away returns why a call can't reach its destination.
func (p *process) away(k callKind, now time.Time) error {
	switch k {
	case writes, reads:
		if now.Before(p.storeCut) || (k == writes && p.hasDeposedNode()) {
			return errLost
		}
	case asks, moves:
		if now.Before(p.hostCut) {
			return errLost
		}
	case waits:
	}
	return nil
}

// Now returns the time by the machine's clock, which may be wrong.
func (p *process) Now() time.Time {
	select {
	case <-p.termOver:
		p.holdClock()
	default:
	}

	if !p.heldAt.IsZero() && p.sim.step == p.heldStep {
		return p.heldAt
	}
	return p.clock().Round(0).Add(p.skew)
}

// holdClock gives all reads in this step the same time. A stop and the end of a term wake several goroutines, and package context does
// that in a random order.
func (p *process) holdClock() {
	p.termOver = nil
	p.heldAt, p.heldStep = p.Now(), p.sim.step
}

// Wait is sometimes late for what happens every second.
func (p *process) Wait(ctx context.Context, d time.Duration) error {
	if d == time.Second {
		p.drawn++
		dice := diceFor(p.sim.seed, p.name, p.drawn<<16)
		d = dice.between(time.Second, 20*time.Second)
	}
	return p.sim.park(&call{key: p.name + " waits " + d.String(), by: p, ctx: ctx, kind: waits, due: p.sim.now().Add(d)})
}

func (p *process) draw() op.Claim {
	p.drawn++
	sum := sha256.Sum256(fmt.Appendf(nil, "claim %d %s %d", p.sim.seed, p.name, p.drawn))
	return op.Claim(sum[:16])
}

// rise starts a process.
func (s *sim) rise(i *instance) {
	if s.over {
		return
	}
	i.starts++
	p := &process{
		sim: s, of: i, name: fmt.Sprintf("%s.%d", i.name, i.starts), copy: i.copy, skew: i.skew, launched: make(map[string]bool),
		clock: clocktest.Ticking(s.now),
	}
	st := store{i.copy, p}
	who := journal.Identity{Site: gate.Site{Agent: agent, Ledger: s.audience}, Instance: i.name}
	p.book = engine.NewPolicyBook(st, who, p)
	var reached host.Host = executor{p}
	executors := map[op.Class]host.Executor{op.GuestDestroy: executor{p}}
	guard := leader.Detection{HighWater: i.copy.witnessOf(i.name), Foreign: p.foreign, HostTime: p.hostTime, Shared: !s.alone}
	var guests engine.Guests = enginetest.UnreadableGuests{}
	var carried asked
	if s.world != nil {
		carried, executors = p.carried(&guard)
		reached, guests = carried, carried
	}
	log := slog.New(slog.DiscardHandler)
	if s.verbose != nil {
		log = slog.New(slog.NewTextHandler(s.verbose, nil)).With("process", p.name)
	}
	cfg := engine.Config{
		Identity: who, Store: st, Policies: p.book, Host: reached, Executors: executors,
		Clock: p, Random: p.draw, Log: log, RecoverEvery: 20 * time.Second, AppendTimeout: appendTimeout, Parallel: 4, Queue: 16,
		Timing: journal.Intervals{
			AppendRetry: 200 * time.Millisecond, AppendRetryMax: 5 * time.Second,
			HostRetry: 500 * time.Millisecond, HostRetryMax: 20 * time.Second,
			FindTries: 5, LookTries: 3, Poll: time.Second, PollMax: 15 * time.Second,
			StaleLook: 10 * time.Second, StaleSurvey: 30 * time.Second, LiftFence: heldNoLonger,
		},
		OnLead:            p.onLead,
		RollbackDetection: guard,
	}
	cfg.MakesTokens = s.world != nil || !s.host.shared
	if s.burst != nil {
		cfg.Parallel, cfg.Queue = 2*burstSize, 2*burstSize
	}
	if !s.alone {
		cfg.Lease = s.lease
	}
	p.standingOrders = standing.NewBook(st, p)
	ctx, cancel := context.WithCancel(context.Background())
	p.endViews = cancel
	pending := p.pending
	if s.views {
		pending = p.follow(ctx, st, log)
	}
	e := must(engine.New(ctx, cfg, pending, request.Stored{Ledger: st}, guests, p.standingOrders))
	p.engine = e
	if s.requests != nil {
		p.serveRequests(ctx, &cfg, carried)
	}
	if s.copying == rolled && i.copy.number > 0 && s.rng.per1000(400) {
		p.hostCut = s.now().Add(s.rng.within(time.Minute))
	}
	i.up, i.coming = p, false
	s.processes++
	s.tell(p.name, "begins")
}

func (p *process) onLead(term context.Context) error {
	p.termOver = term.Done()
	return p.enforce(term)
}

// enforce enforces the present policy.
func (p *process) enforce(ctx context.Context) error {
	if p.busy {
		return errors.New("a policy is being put in force")
	}
	p.busy = true
	defer func() { p.busy = false }()
	_, err := p.book.Enforce(ctx, p.sim.policies[p.sim.policy], op.Digest{})
	return err
}

// follow lists ops in flight by the service's own projection.
func (p *process) follow(ctx context.Context, st store, log *slog.Logger) engine.Pending {
	view := viewtest.NewMemory()
	queue := recoveryqueue.New(view)
	runner := projections.New(st, "memory", view, queue, log)
	go func() { _ = runner.Run(ctx) }()
	return func(ctx context.Context) ([]op.Nonce, error) {
		if err := runner.WaitCaughtUp(ctx); err != nil {
			return nil, err
		}
		from := runner.Lag().Applied
		items, err := queue.List(ctx)
		if err != nil {
			return nil, err
		}
		var found []op.Nonce
		for _, i := range items {
			found = append(found, i.Nonce)
		}
		for e, err := range st.ReadAll(ctx, from, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
			if err != nil {
				return nil, err
			}
			if n, ok := op.NonceOfStream(string(e.Stream)); ok && !slices.Contains(found, n) {
				found = append(found, n)
			}
		}
		return found, nil
	}
}

// pending lists ops in flight, and sometimes one that has ended.
func (p *process) pending(ctx context.Context) (found []op.Nonce, err error) {
	err = store{p.copy, p}.read(ctx, "what is in flight", func() {
		found = append(p.copy.inFlight(), p.copy.standing()...)
		if n := len(p.copy.nonces); n > 0 && p.sim.rng.per1000(300) {
			if extra := p.copy.nonces[p.sim.rng.upTo(n)]; !slices.Contains(found, extra) {
				found = append(found, extra)
			}
		}
	})
	return found, err
}

// foreign returns attempts that the host remembers and the ledger lacks.
func (p *process) foreign(ctx context.Context) (strange []string, err error) {
	h := p.sim.host
	var names []string
	if err := (executor{p}).ask(ctx, asks, "tokens of attempts", nil, pollPatience, h.front(), func() {
		names = p.sim.attemptTokens()
	}); err != nil || len(names) == 0 {
		return nil, err
	}
	err = store{p.copy, p}.read(ctx, "announcements", func() {
		for _, name := range names {
			if p.isForeign(name) {
				strange = append(strange, name)
			}
		}
	})
	return strange, err
}

// isForeign reports whether the ledger neither knows a credential, nor has accepted it.
func (p *process) isForeign(credential string) bool {
	_, accepted := p.sim.accepted[credential]
	announced, known := p.sim.credentials[fmt.Sprint(p.copy.number, credential)]
	isMissed := p.hasDeposedNode() && int(announced.Position) > p.deposed.records
	return !accepted && (!known || isMissed)
}

func (p *process) hostTime(ctx context.Context) (at time.Time, err error) {
	h := p.sim.host
	front := h.front()
	err = executor{p}.ask(ctx, asks, "time", nil, pollPatience, front, func() {
		at = h.sim.now().Round(0).Add(h.nodes[front].skew).Truncate(time.Second)
	})
	return at, err
}

// crash lets a process die. Only what is already on its way still takes effect.
func (s *sim) crash(i *instance) {
	p := i.up
	i.up = nil
	s.tell(p.name, "dies")
	over := make(chan struct{})
	ended, end := context.WithCancel(context.Background())
	end()
	go func() {
		_ = p.engine.Stop(ended)
		close(over)
	}()
	synctest.Wait()
	s.kill(p)
	p.endViews()
	<-over
	synctest.Wait()
}

// kill cuts a process off and answers all its calls.
func (s *sim) kill(p *process) {
	s.mu.Lock()
	p.dead = true
	fresh := s.arrived
	s.arrived = nil
	var others []*call
	for _, c := range fresh {
		if c.by != p {
			others = append(others, c)
		}
	}
	s.arrived = others
	s.mu.Unlock()
	for _, c := range fresh {
		if c.by == p {
			c.err = errDead
			close(c.done)
		}
	}
	s.parked = slices.DeleteFunc(s.parked, func(c *call) bool {
		if c.by != p {
			return false
		}
		c.err = errDead
		close(c.done)
		return true
	})
}

// leave stops a process in order.
func (s *sim) leave(i *instance, then func()) {
	p := i.up
	p.leaving = true
	p.holdClock()
	s.tell(p.name, "is stopped")
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	ended := make(chan struct{})
	go func() {
		_ = p.engine.Stop(ctx)
		cancel()
		close(ended)
	}()
	var look func()
	look = func() {
		if p.dead {
			return
		}
		select {
		case <-ended:
			s.tell(p.name, "has ended")
			s.kill(p)
			p.endViews()
			i.up = nil
			then()
		default:
			s.after(time.Second, look)
		}
	}
	s.after(time.Second, look)
}

// A witness keeps a high-water mark. It isn't always reachable.
type witness struct {
	sim   *sim
	asked uint64
	mark  leader.Mark
	kept  bool
}

func (c *copyOf) witnessOf(name string) *witness {
	if c.marks[name] == nil {
		// The first process of an installation makes the mark.
		c.marks[name] = &witness{sim: c.sim, kept: true, mark: leader.Mark{Ledger: c.sim.ledger}}
	}
	return c.marks[name]
}

var errStale = errors.New("stale file handle")

func (w *witness) away() bool {
	w.asked++
	d := diceFor(w.sim.seed, "witness", w.asked)
	return !w.sim.calm && d.per1000(w.sim.faulty/2)
}

func (w *witness) Seen(context.Context) (leader.Mark, bool, error) {
	if w.away() {
		return leader.Mark{}, false, errStale
	}
	return w.mark, w.kept, nil
}

func (w *witness) Keep(_ context.Context, m leader.Mark) error {
	if w.away() {
		return errStale
	}
	w.mark, w.kept = m, true
	return nil
}
