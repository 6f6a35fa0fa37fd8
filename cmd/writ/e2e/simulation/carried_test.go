//go:build slow || long

package simulation_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
)

// carry plays one carried history to its end.
func carry(seed uint64, verbose io.Writer) *sim {
	s := newCarried(seed, verbose, 500)
	s.policies = worldPolicies
	newWorld(s, s.rng.per1000(250))
	defer s.world.pve.Close()
	s.populate()
	s.after(8*time.Second, s.world.live)
	s.after(12*time.Second, s.fate)
	s.after(10*time.Second, s.world.trouble)
	s.world.planLossOfUsualNode()
	s.run(s.start.Add(4*time.Minute), nil)
	if !s.safety {
		s.settleDown()
	}
	s.world.finish()
	return s
}

// newCarried returns a history for a simulated cluster. In safety of 1000, faults never end.
func newCarried(seed uint64, verbose io.Writer, safety int) *sim {
	time.Sleep(26 * 365 * 24 * time.Hour) // the adapter rejects the year 2000
	s := newSim(seed, verbose)
	s.bell = make(chan struct{}, 1)
	s.faulty = []int{0, 6, 20, 45}[s.rng.upTo(4)]
	s.safety = s.rng.per1000(safety)
	s.alone = s.rng.per1000(500)
	return s
}

var worldPolicies = []gate.PolicyDocument{worldPolicy("alice", "bob"), worldPolicy("bob"), worldPolicy("alice")}

func worldPolicy(holders ...string) gate.PolicyDocument {
	d := policy(holders...)
	var guests, others, benign []op.Class
	for _, c := range op.Orderable() {
		switch {
		case c.Benign():
			benign = append(benign, c)
		case c.ActsOnGuest():
			guests = append(guests, c)
		default:
			others = append(others, c)
		}
	}
	role := d.Roles["operator"]
	role.Allow = []gate.Rule{
		{Classes: guests, On: gate.On{VMIDs: []string{"100-199"}}},
		{Classes: others, On: gate.On{Storages: []string{disks, backups, "tank", "vg1", "sdb"}}},
	}
	d.Roles["operator"] = role
	d.Benign = []gate.BenignRule{{Callers: []string{"caller"}, Classes: benign, On: gate.On{VMIDs: []string{"100-199"}}}}
	return d
}

// carried returns the host for a process of a carried history.
func (p *process) carried(guard *leader.Detection) (asked, map[op.Class]host.Executor) {
	h := must(p.sim.world.host(post{p}))
	go p.followFront(h)
	executors := h.Executors()
	for class, x := range executors {
		executors[class] = adapter{x, p}
	}
	guard.Foreign = func(ctx context.Context) ([]string, error) {
		found, err := h.ForeignAttempts(asking(ctx, "look for", "others"), func(credential string) bool { return !p.isForeign(credential) })
		if err != nil {
			return nil, err
		}
		return restore.Unwitnessed(ctx, p.copy.memory, found)
	}
	guard.HostTime = func(ctx context.Context) (time.Time, error) { return h.Time(asking(ctx, "ask for", "the time")) }
	if r := h.Register(); r != nil {
		guard.Register, guard.Announced = swept{r, p}, func(_ context.Context, credential string) (leader.Announcement, bool, error) {
			a, known := p.sim.credentials[fmt.Sprint(p.copy.number, credential)]
			return a, known, nil
		}
	}
	return asked{h}, executors
}

// swept is the adapter's register with the purpose of its questions.
type swept struct {
	host.Register

	by *process
}

func (r swept) Kept(ctx context.Context) ([]host.KeptCredential, time.Time, error) {
	return r.Register.Kept(asking(ctx, "sweep", "the register"))
}

func (r swept) Forget(ctx context.Context, credential string) error {
	err := r.Register.Forget(asking(ctx, "forget", credential), credential)
	if err == nil {
		r.by.sim.figures.Events["credentials removed"]++
	}
	return err
}

func (r swept) Retire(ctx context.Context, credential string) error {
	return r.Register.Retire(asking(ctx, "retire", credential), credential)
}

// asked is the adapter's host with the purpose of its questions.
type asked struct{ *proxmox.Host }

func (h asked) Facts(ctx context.Context, t op.Target) (op.Facts, error) {
	return h.Host.Facts(asking(ctx, "facts about", t.Key()), t)
}

func (h asked) Task(ctx context.Context, upid string) (host.Task, error) {
	return h.Host.Task(asking(ctx, "follow", "a task"), upid)
}

// claimed checks that unsigned ops were asked for and remove nothing.
func (s *sim) claimed(n op.Nonce, data []byte) {
	var r record
	if s.world == nil || json.Unmarshal(data, &r) != nil || !r.Keyless || s.orders[n] != nil {
		return
	}
	o := &order{nonce: n, keyless: true, vmid: vmidOf(r.Intent)}
	o.doc.Class, o.doc.Target, o.doc.Params = r.Intent.Class, r.Intent.Target, r.Intent.Params
	o.prize = "unsigned"
	s.orders[n] = o
}

// claimed checks that unsigned ops were asked for and remove nothing.
func (w *world) claimed(n op.Nonce, r record) {
	if r.Intent.Class.OrderedBy() != "" {
		return // the request desk orders it: see requestjudge_test.go
	}
	asked := slices.ContainsFunc(w.benign, func(in op.Intent) bool {
		return in.Class == r.Intent.Class && in.Target.Equal(r.Intent.Target) && in.Params.Equal(r.Intent.Params)
	})
	if !asked || !r.Intent.Class.Benign() {
		w.sim.wrong("op %s was claimed without a signature, for %s of %s", n.Short(), r.Intent.Class, r.Intent.Target)
	}
}

// failed checks each OpFailed as it becomes durable.
func (w *world) failed(r record) {
	s := w.sim
	if s.figures.Classes[string(r.Class)] == nil {
		s.figures.Classes[string(r.Class)] = make(map[string]int)
	}
	s.figures.Classes[string(r.Class)][r.Kind+"/"+r.Effect]++
	if r.Resolution != nil && r.Effect == "unknown" {
		w.givenUp[r.OpID] = true
	}
	if r.Effect != "none" {
		return
	}
	switch {
	case !w.touched(r.OpID):
	case r.Resolution != nil:
		s.figures.Events["effects that people denied"]++
		return
	case w.twice[r.OpID] > 1:
		s.figures.Events["ended without effect beside a second delivery"]++
	default:
		s.figures.False++
		s.wrong("op %s (%s) is on record as %s without effect (%s), by the host's account it had one", r.OpID, r.Class, r.Kind, r.Message)
	}
	w.denied[r.OpID] = true
}

// succeeded compares each success with the host's account.
func (s *sim) succeeded(n op.Nonce, data []byte) {
	w := s.world
	var r record
	if w == nil {
		return
	}
	if err := json.Unmarshal(data, &r); err != nil {
		s.wrong("an end of op %s can't be read: %v", n.Short(), err)
		return
	}
	if s.figures.Classes[string(r.Class)] == nil {
		s.figures.Classes[string(r.Class)] = make(map[string]int)
	}
	s.figures.Classes[string(r.Class)]["succeeded"]++
	if r.Resolution != nil {
		w.givenUp[r.OpID] = true // its request may still hit another target
	}
	if o := s.orders[n]; o != nil && r.Class.OrderedBy() == "" && !w.done(o, r.OpID) {
		s.figures.False++
		s.wrong("op %s (%s of %s) is on record as succeeded (%s), by the host's account that did not happen",
			r.OpID, r.Class, o.prize, r.ExitStatus)
	}
}

func (w *world) count(f *figures) {
	for kind, n := range w.ran {
		f.Effects[string(kind)] += n
	}
	for _, in := range w.faults {
		if n := in.Hits(); n > 0 {
			f.Faults["host: "+string(in.kind)] += n
		}
	}
}

// atWork reports whether a task of an op is running.
func (w *world) atWork(opID string) bool {
	return slices.ContainsFunc(w.pve.Running(), func(t pvesim.RunningTask) bool { return t.Tag == opID })
}

// again lets people destroy the guest with a VMID once more.
func (w *world) again(lead *instance, vmid int) {
	s := w.sim
	if _, ok := w.pve.Guest(vmid); ok {
		for _, t := range w.running(vmid) {
			w.pve.KillTask(t.UPID)
		}
		w.pve.DestroyGuest(vmid)
	}
	// writ can't tell whether a disk of an earlier guest on another node belongs to the new guest.
	for _, v := range w.pve.Volumes() {
		if v.VMID == vmid && v.Content != "backup" && !strings.HasSuffix(v.VolID, "-disk-9") {
			w.pve.DropVolume(v.Node, v.VolID)
		}
	}
	w.create(vmid)
	w.power(vmid, false)
	for {
		o := w.order(op.GuestDestroy, vmid)
		if o == nil {
			s.wrong("guest %d can't be read, though nothing goes wrong", vmid)
			return
		}
		if !o.hostile && o.doc.ExpiresAt.After(s.start.Add(time.Hour)) {
			s.deliver(lead, o, 0)
			return
		}
	}
}

// finish delivers everything that is on its way and lifts all protection. Nothing that was recorded as "no
// effect" may act then.
func (w *world) finish() {
	s := w.sim
	s.stop()
	w.mend()
	s.run(s.now().Add(time.Minute), nil)
	for range 2 {
		for _, vmid := range s.vmids {
			w.lift(vmid)
		}
		s.run(s.now().Add(90*time.Second), nil)
	}
	w.look()
	s.check()
}
