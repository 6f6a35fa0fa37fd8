package proxmoxtest

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// ClassRig carries out ops of any class on a simulated cluster, step by step like the engine, and compares the
// findings with what really happened. It checks each request against the published API (see recorder).
type ClassRig struct {
	*Rig
	Own   bool         // each attempt has a token of its own
	Shift atomic.Int64 // of the simulated cluster's clock against the real one
	Calls *recorder
}

// InBothModes runs a test with a shared token and with one per attempt.
// At the quick level, the test's name selects one of the two.
func InBothModes(t *testing.T, test func(t *testing.T, r *ClassRig)) {
	t.Helper()
	both, shared := slowtest.Wanted(), crc32.ChecksumIEEE([]byte(t.Name()))%3 == 0
	if both || shared {
		t.Run("shared token", func(t *testing.T) { test(t, NewClassRig(t, false)) })
	}
	if both || !shared {
		t.Run("token per attempt", func(t *testing.T) { test(t, NewClassRig(t, true)) })
	}
}

// NewClassRig makes a cluster of two nodes with old tasks, and a Host with the rights for every class.
func NewClassRig(t *testing.T, own bool, change ...func(*pvesim.Options)) *ClassRig {
	t.Helper()
	r := &ClassRig{Own: own}
	clock := func(o *pvesim.Options) {
		o.Now = func() time.Time { return time.Now().Add(time.Duration(r.Shift.Load())) }
		o.AfterFunc = func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }
	}
	r.Rig = NewRig(t, append([]func(*pvesim.Options){clock}, change...)...)
	record(r)

	sight := []string{"VM.Audit", "VM.Config.Disk", "VM.Backup"}
	r.Sim.AddRole("Cluster", "Sys.Audit", "Sys.Syslog", "Pool.Audit", "Datastore.Audit", "Datastore.AllocateSpace", "Datastore.Allocate")
	if own {
		r.Sim.AddRole("Guests", sight...)
		for role, privilege := range proxmox.AttemptRoles() {
			r.Sim.AddRole(role, privilege)
		}
		r.Sim.AddUser(ServiceUser, "correct horse")
		r.Sim.AddRole("WritService", append([]string{"VM.Config.Options", "Permissions.Modify"}, class.Privileges()...)...)
		r.Sim.Grant("/", ServiceUser, "WritService", true)
		r.Host = r.Another(func(*proxmox.Config) {})
	} else {
		all := append([]string{"VM.Config.Options", "Sys.Modify"}, sight...)
		r.Sim.AddRole("Guests", append(all, class.Privileges()...)...)
		r.Sim.AddRole("Cluster", "Sys.Audit", "Sys.Modify", "Sys.Syslog", "Pool.Audit", "SDN.Use", "Mapping.Use",
			"Datastore.Audit", "Datastore.AllocateSpace", "Datastore.Allocate")
		r.Host = NewHost(t, r.Conf)
	}

	r.OldTask("pve1")
	r.OldTask("pve2")
	return r
}

// past calls do an hour ago by the cluster's clock.
func (r *ClassRig) past(do func()) {
	r.Shift.Store(int64(-time.Hour))
	defer r.Shift.Store(0)
	do()
}

// Guest makes a guest with two disks on pve1, an hour ago.
func (r *ClassRig) Guest(kind pvesim.Kind, change ...func(*pvesim.Guest)) {
	r.T.Helper()
	r.past(func() { r.Rig.Guest(kind, change...) })
}

// Order is an announced attempt of an op.
type Order struct {
	r     *ClassRig
	X     host.Executor
	A     host.Attempt
	L     *op.Launching
	Begin int // effects before it
}

func (r *ClassRig) executor(class op.Class) host.Executor {
	r.T.Helper()
	x, known := r.Host.Executors()[class]
	if !known {
		r.T.Fatalf("%s has no driver; see TestEveryClassHasADriver", class)
	}
	return x
}

// Order observes an intent's target and announces the first attempt.
func (r *ClassRig) Order(in op.Intent) *Order {
	r.T.Helper()
	o := &Order{r: r, X: r.executor(in.Class), Begin: len(r.Sim.Effects())}
	o.A = host.Attempt{Nonce: Nonce, Number: 1, Intent: in, ExpiresAt: time.Now().Add(time.Hour)}
	seen, err := o.X.Observe(r.T.Context(), o.A)
	if err != nil {
		r.T.Fatal(err)
	}
	if !seen.Found {
		r.T.Fatalf("look at %s: got none there", in.Target)
	}
	if in.Params.Digest != "" {
		o.A.Intent.Params.Digest = seen.Digest
	}
	o.Announce(seen)
	return o
}

// Launch sends the announced call.
func (o *Order) Launch(ctx context.Context) (upid string, err error) {
	return o.X.Launch(ctx, o.A, o.L)
}

func (o *Order) Announce(seen op.Observed) {
	o.r.T.Helper()
	req, credential, err := o.X.Request(o.A, seen)
	if err != nil {
		o.r.T.Fatal(err)
	}
	o.r.runs++
	now := time.Now()
	o.L = &op.Launching{
		Header: op.Header{
			OpID: fmt.Sprintf("%020x", o.r.runs), Nonce: Nonce, Attempt: o.A.Number,
			Class: o.A.Intent.Class, Target: o.A.Intent.Target, At: now.UTC(),
		},
		Node: seen.Node, Credential: credential, Request: req,
		Observed: seen.ForRecord(o.A.Intent, now.Add(-time.Second), now), // as recovery has it
	}
}

// Ending is how an order ended.
type Ending struct {
	Err     error // of the launch
	Upid    string
	Adopted bool // the task was found by a search
	Task    host.Task
	Fence   host.Fence   // raised if no task was found
	Finding host.Finding // of the probe, if any
	// Effect is the engine's conclusion. It is unknown if a late request or a child of the task may still act, if the
	// task is forgotten, or if it reports a success that can't be seen.
	Effect op.Effect
}

// Reasons returns the finding's reasons in one text.
func (e Ending) Reasons() string { return strings.Join(e.Finding.Evidence.Reasons, "; ") }

// Play launches an order and finds out how it ended: by the launch's error, or by the end of its task and the host's
// state. After an ambiguous error it searches for the task. Tasks must have ended by then unless the test holds them.
// It checks that the conclusion is true.
func (o *Order) Play() Ending {
	o.r.T.Helper()
	upid, err := o.Launch(o.r.T.Context())
	return o.Settle(upid, err)
}

// PlayAfter is Play, and calls meanwhile when the request has left and the host hasn't read it.
func (o *Order) PlayAfter(meanwhile func()) Ending {
	o.r.T.Helper()
	held := o.r.Hold(o.L.Request.Method, o.L.Request.Path, "", cluster.PointArrival)
	type answer struct {
		upid string
		err  error
	}
	answered := make(chan answer, 1)
	go func() {
		upid, err := o.Launch(o.r.T.Context())
		answered <- answer{upid, err}
	}()
	select {
	case <-held.Reached():
	case a := <-answered:
		o.r.T.Fatalf("the request did not reach the host: %v", a.err)
	}
	meanwhile()
	held.Release()
	a := <-answered
	return o.Settle(a.upid, a.err)
}

// Settle does what follows a launch.
func (o *Order) Settle(upid string, err error) Ending {
	o.r.T.Helper()
	e := Ending{Err: err, Upid: upid}
	if host.IsDefinite(err) {
		e.Effect = op.EffectNone
		o.wantTrue(e)
		return e
	}
	if err != nil {
		o.Search(&e)
	} else if upid == "" {
		e.Task.ExitStatus = "OK" // the host's answer
	}
	if e.Upid != "" {
		if e.Task, err = o.r.Host.Task(o.r.T.Context(), e.Upid); err != nil {
			o.r.T.Fatal(err)
		}
	}
	if e.Task.Phase != host.TaskActive {
		o.Conclude(&e)
		o.wantTrue(e)
	}
	return e
}

// Search searches for the task of an ambiguous launch, and raises a fence if there is none.
func (o *Order) Search(e *Ending) {
	o.r.T.Helper()
	s, err := o.X.FindTasks(o.r.T.Context(), o.L)
	if err != nil || len(s.UPIDs) > 1 {
		o.r.T.Fatalf("look for the task: got %+v, %v, want no more than one", s, err)
	}
	if len(s.UPIDs) == 1 {
		e.Upid, e.Adopted = s.UPIDs[0], true
		return
	}
	if e.Fence, err = RaiseFence(o.r.T.Context(), o.X, o.L); err != nil {
		o.r.T.Fatal(err)
	}
}

// Conclude probes, unless the task's end is enough.
func (o *Order) Conclude(e *Ending) {
	o.r.T.Helper()
	if e.Task.ExitStatus != "" && o.X.PrecedesEffect(e.Task.ExitStatus) {
		e.Effect = op.EffectNone
		return
	}
	l := o.L
	if e.Fence.Confirmed {
		l = Fenced(l, e.Fence)
	}
	f, err := o.X.Probe(o.r.T.Context(), l, e.Task.ExitStatus, e.Task.Log)
	if err != nil {
		o.r.T.Fatal(err)
	}
	e.Finding, e.Effect = f, f.Evidence.Effect
	taskFailed := e.Upid != "" && e.Task.Phase == host.TaskEnded && e.Task.ExitStatus != "OK"
	over := taskFailed || e.Fence.Confirmed
	mayStillAct := f.MayStillAct && e.Effect != op.EffectDone
	launchUnknown := e.Upid == "" && !e.Fence.Confirmed && e.Err != nil
	mayActLater := e.Effect == op.EffectNone && !over
	if mayStillAct || launchUnknown || mayActLater {
		e.Effect = op.EffectUnknown
	}
}

// Deeds returns the effects of the attempt's credential since its announcement.
func (o *Order) Deeds() []cluster.Effect {
	return slices.DeleteFunc(o.r.Sim.Effects()[o.Begin:], func(e cluster.Effect) bool { return e.Auth != o.L.Credential })
}

// Kinds returns the kinds of these effects in order.
func (o *Order) Kinds() []cluster.EffectKind {
	var kinds []cluster.EffectKind
	for _, e := range o.Deeds() {
		kinds = append(kinds, e.Kind)
	}
	return kinds
}

// Fulfils reports whether an effect is the op's purpose.
func Fulfils(kind cluster.EffectKind, in op.Intent) bool {
	about := in.About()
	// Tasks that delete volumes and backups have the same type.
	ofBackup := kind == cluster.BackupDeleted
	return slices.Contains(cluster.WorkOf(about.Requests[in.Target.Kind()].Task), kind) && ofBackup == about.Requires(class.HoldsBackup)
}

// Fulfilled reports whether the op's purpose was achieved.
func (o *Order) Fulfilled() bool {
	return slices.ContainsFunc(o.Kinds(), func(k cluster.EffectKind) bool { return Fulfils(k, o.A.Intent) })
}

// wantTrue compares a conclusion with what happened. It also checks that at most one request was sent.
func (o *Order) wantTrue(e Ending) {
	o.r.T.Helper()
	kinds := o.Kinds()
	switch {
	case e.Effect == op.EffectNone && len(kinds) > 0 && !Undone(kinds):
		o.r.T.Errorf("the effect was found to be none (%s), yet there were %v", e.Reasons(), kinds)
	case e.Effect == op.EffectDone && !host.Succeeded(e.Task.ExitStatus) && !o.Fulfilled():
		o.r.T.Errorf("the effect was found to be done (%s), yet there were only %v", e.Reasons(), kinds)
	}
	sent := 0
	for _, q := range o.r.Sim.Requests()[o.r.Asked:] {
		if q.Auth == o.L.Credential && q.Method == o.L.Request.Method && strings.HasSuffix(q.Path, o.L.Request.Path) {
			sent++
		}
	}
	if sent > 1 {
		o.r.T.Errorf("requests of the attempt that reached the host: got %d, want one at most", sent)
	}
}

// Want checks an ending: what the launch's error proves ("none" without one), the effect, and parts of the reasons.
func (e Ending) Want(t *testing.T, kind string, effect op.Effect, says ...string) {
	t.Helper()
	WantKind(t, e.Err, kind)
	if e.Effect != effect {
		t.Errorf("effect: got %s, want %s; task %+v; %s", e.Effect, effect, e.Task, e.Reasons())
	}
	all := fmt.Sprint(e.Reasons(), "; ", e.Err, "; ", e.Task.ExitStatus)
	for _, want := range says {
		if !strings.Contains(all, want) {
			t.Errorf("reasons: got %s, want them to say %q", all, want)
		}
	}
}

// Undone reports whether the effects come from a failed snapshot, which the host removes.
func Undone(kinds []cluster.EffectKind) bool {
	made := 0
	for _, k := range kinds {
		switch k { //nolint:exhaustive // no other is undone
		case cluster.VolumeSnapshotted:
			made++
		case cluster.VolumeSnapshotDeleted:
			made--
		default:
			return false
		}
	}
	return made == 0
}
