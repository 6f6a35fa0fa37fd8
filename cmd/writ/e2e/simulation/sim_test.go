//go:build slow || long

package simulation_test

import (
	"fmt"
	"io"
	"sync"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

const agent = "lab"

// A sim is one history.
type sim struct {
	scheduler

	faulty    int  // in so many of 1000 calls something goes wrong
	views     bool // ops in flight are listed by the service's own projection
	alone     bool // one instance without a lease
	safety    bool // faults never end
	copying   copying
	instances []*instance
	copies    []*copyOf
	host      *fakeHost
	vmids     []int
	ledger    eventstore.LedgerID
	audience  string // the ledger's part of it
	accepted  map[string]eventstore.Position
	policies  []gate.PolicyDocument
	policy    int           // the one in force
	lease     time.Duration // how long a leader may be silent
	writs     []*order
	drawn     map[string]int // orders for a guest
	orders    map[op.Nonce]*order
	settled   map[string]bool // ids of ops that people settled as unknown
	settledOn map[int]bool
	saidNone  map[string]int // resolutions without effect, by attempt
	cloned    bool
	over      bool // no process begins any more
	processes int
	callers   int
	calls     sync.WaitGroup
	verbose   io.Writer

	burst    *burst    // nil in most histories
	world    *world    // the cluster of a carried history; nil otherwise
	requests *requests // nil unless people request ops in this history

	announcements map[string]*announcement
	credentials   map[string]leader.Announcement
	figures       figures
	failures      []string
}

// A copying is what people do with copies of the ledger.
type copying uint8

const (
	noCopies  copying = iota
	restored          // an old copy replaces the ledger
	rolled            // together with the high-water mark
	clonedToo         // the machine is cloned, and both run
)

// play plays one history to its end.
func play(seed uint64, verbose io.Writer) *sim {
	s := newSim(seed, verbose)
	r := &s.rng
	s.faulty = []int{0, 20, 60, 130}[r.upTo(4)]
	s.views = r.per1000(120)
	s.safety = r.per1000(500)
	shared := r.per1000(200)
	s.alone = r.per1000(350)
	if !shared && r.per1000(200) {
		s.copying, s.safety = []copying{restored, rolled, clonedToo}[r.upTo(3)], true
	}
	s.host = newHost(s, shared)
	s.host.ends = make(map[string]*end)
	s.host.whole = make(map[string]int)
	for i := range 3 {
		s.vmids = append(s.vmids, 100+i)
		s.host.create(100+i, s.host.names[r.upTo(3)])
	}
	s.populate()
	s.after(8*time.Second, s.people)
	s.after(15*time.Second, s.fate)
	s.planBurst()
	if s.copying != noCopies {
		s.after(r.between(2*time.Minute, 5*time.Minute), s.copyLedger)
	}
	s.run(s.start.Add(6*time.Minute), nil)
	if !s.safety {
		s.settleDown()
	}
	s.finish()
	return s
}

func newSim(seed uint64, verbose io.Writer) *sim {
	// writ remembers long streams by their ledger's id, for as long as its process lives, and then reads them with other calls.
	// So each seed has its own id, and no process plays a seed twice.
	ledger := fmt.Sprintf("3f%014x", seed)
	s := &sim{
		accepted: make(map[string]eventstore.Position), orders: make(map[op.Nonce]*order), settled: make(map[string]bool),
		settledOn: make(map[int]bool), saidNone: make(map[string]int), drawn: make(map[string]int),
		announcements: make(map[string]*announcement), credentials: make(map[string]leader.Announcement),
		ledger: eventstore.LedgerID(ledger), audience: ledger, verbose: verbose,
		policies: policies, lease: time.Minute,
	}
	s.scheduler = scheduler{seed: seed, rng: diceFor(seed, "world", 0), asked: make(map[string]uint64)}
	s.start = s.now()
	s.figures = newFigures()
	return s
}

// populate makes the ledger and the instances.
func (s *sim) populate() {
	r := &s.rng
	s.copies = []*copyOf{newCopy(s, 0)}
	names := []string{"a", "b", "c"}
	switch {
	case s.alone:
		names = names[:1]
	case r.per1000(700):
		names = names[:2]
	}
	for _, name := range names {
		s.instances = append(s.instances, &instance{name: name, copy: s.copies[0]})
	}
	for _, i := range s.instances {
		s.after(r.within(5*time.Second), func() { s.rise(i) })
	}
}

// people does one thing, and schedules the next one.
func (s *sim) people() {
	if s.calm {
		return
	}
	r := &s.rng
	s.after(r.within(10*time.Second), s.people)
	i := s.instances[r.upTo(len(s.instances))]
	if lead := s.leader(); lead != nil && r.per1000(850) {
		i = lead
	}
	vmid := s.vmids[r.upTo(len(s.vmids))]
	g := s.host.guests[vmid]
	switch n := r.upTo(100); {
	case n < 38 && g != nil:
		s.ready(g)
		if g = s.host.guests[vmid]; g != nil {
			s.deliver(i, s.order(g), 0)
		}
	case n < 38:
		s.host.create(vmid, s.host.names[r.upTo(3)])
	case n < 60 && len(s.writs) > 0:
		s.deliver(i, s.writs[max(0, len(s.writs)-1-r.upTo(4))], 0)
	case n < 66 && len(s.writs) > 0:
		s.deliver(i, s.writs[r.upTo(len(s.writs))], 1+r.upTo(3))
	case n < 69 && len(s.writs) > 0:
		s.void(i, s.writs[r.upTo(len(s.writs))])
	case n < 77:
		if left := i.copy.inFlight(); len(left) > 0 {
			s.settle(i, left[r.upTo(len(left))])
		}
	case n < 84:
		s.lift(vmid)
	default:
		s.meddle(vmid, g)
	}
}

// ready mostly makes a guest ready to be destroyed before people sign.
func (s *sim) ready(g *guest) {
	r := &s.rng
	if r.per1000(300) || g.worker != nil {
		return
	}
	s.lift(g.vmid)
	g.running = false
	if g.lock == "destroyed" {
		s.host.ends[g.uuid] = &end{step: s.step}
		s.host.remove(g)
		s.host.create(g.vmid, g.node)
	}
}

// meddle lets other people change a guest.
func (s *sim) meddle(vmid int, g *guest) {
	r := &s.rng
	if g == nil {
		s.host.create(vmid, s.host.names[r.upTo(3)])
		return
	}
	if g.worker != nil {
		return // its configuration is locked
	}
	what := ""
	switch r.upTo(7) {
	case 0, 1:
		what = "is destroyed and made again"
		s.host.ends[g.uuid] = &end{step: s.step}
		s.host.remove(g)
		s.host.create(vmid, s.host.names[r.upTo(3)])
	case 2:
		what = "is destroyed"
		s.host.ends[g.uuid] = &end{step: s.step}
		s.host.remove(g)
	case 3:
		what = "is restored"
		g.restored, g.lock = true, ""
		g.revision++
		g.vmgenid = fmt.Sprintf("0b9e3c1d-1f2e-4a5b-8c7d-%06d%06d", g.number, g.revision)
		g.volumes, g.there = []string{fmt.Sprintf("local-lvm:vm-%d-disk-0", vmid)}, []bool{true}
	case 4:
		what = "is protected"
		g.protection = true
	case 5:
		what = "migrates"
		if g.lock == "" {
			g.node = s.host.names[r.upTo(3)]
		}
	case 6:
		what = "is started or stopped"
		g.running = r.per1000(500)
	}
	s.tell("guest", g.uuid[24:], what, "by other people")
	s.figures.Events["acts of other people"]++
}

// lift ends a guest's protection. People first wait until no accepted request is delayed, and, with a shared
// token, until no request is on its way.
func (s *sim) lift(vmid int) {
	g := s.host.guests[vmid]
	if g == nil || !g.protection || g.worker != nil {
		return
	}
	for _, r := range s.host.requests {
		held := r.stage == checked || (r.stage == begun && r.task.ended.IsZero())
		if r.l.Target.Guest.VMID == vmid && (held || (s.host.shared && s.host.mayAct(r))) {
			return
		}
	}
	g.protection = false
	s.tell("guest", g.uuid[24:], "is not protected any more")
}

// noError panics if something fails that can't.
func noError(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	noError(err)
	return v
}

func (s *sim) leader() *instance {
	for _, i := range s.instances {
		if i.up != nil && i.up.engine.Leadership().Leads {
			return i
		}
	}
	return nil
}

// finish delivers everything that is on its way and lifts all protection. Nothing that was recorded as "no
// effect" may act then.
func (s *sim) finish() {
	s.stop()
	for range 3 {
		for _, vmid := range s.vmids {
			s.lift(vmid)
		}
		s.run(s.now().Add(3*time.Minute), nil)
	}
	s.check()
}

func (s *sim) stop() {
	s.over, s.calm = true, true
	for _, i := range s.instances {
		if i.up != nil {
			s.crash(i)
		}
	}
	synctest.Wait()
	s.calls.Wait()
}
