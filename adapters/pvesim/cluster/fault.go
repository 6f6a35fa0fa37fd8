package cluster

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FaultKind is the kind of a fault.
type FaultKind string

// The faults on requests.
const (
	// FaultAnswer replies with Status, Reason and Body instead of executing the request, or with After, after executing
	// it.
	FaultAnswer FaultKind = "answer"
	// FaultCut breaks the connection before the request is executed, or with After, instead of the reply.
	FaultCut FaultKind = "cut"
	// FaultHold keeps the request at Point until it is released or Delay has passed. Meanwhile the caller gets Status, or
	// with ClientGone, a cut connection. The request then continues and acts on whatever exists by that time.
	FaultHold FaultKind = "hold"
	// FaultActiveLock starts the worker, but fails to add it to the list of active tasks and answers 500 with Text. The task
	// is listed after it has ended, or with Unlisted, never.
	FaultActiveLock FaultKind = "active-lock"
	// FaultNoWorker forks a worker that does nothing, and answers 500. The task is listed with "unexpected status" and an
	// empty log, or with NoLog, without a log. Changes from before the fork stay, such as "lock: create" of a
	// restore.
	FaultNoWorker FaultKind = "no-worker"
	// FaultBadUPID executes the request and replies with Text instead of the UPID.
	FaultBadUPID FaultKind = "bad-upid"
	// FaultRepeat delivers the request a second time, Delay after it was answered, like a proxy that retries. The second
	// answer is lost.
	FaultRepeat FaultKind = "repeat"
)

// The faults on tasks. They take effect before the stage Stage.
const (
	// TaskHold holds the worker until it is released.
	TaskHold FaultKind = "task-hold"
	// TaskDelay makes the stage take Delay.
	TaskDelay FaultKind = "task-delay"
	// TaskFail ends the task with Text, or else with "simulated failure".
	TaskFail FaultKind = "task-fail"
	// TaskKill kills the worker: no verdict, "unexpected status".
	TaskKill FaultKind = "task-kill"
	// TaskForget removes every trace of the task once it has ended.
	TaskForget FaultKind = "task-forget"
	// VolumeStuck keeps a volume that matches Volume from being freed. The error is Text.
	VolumeStuck FaultKind = "volume-stuck"
	// VolumeBusy keeps a volume that matches Volume open. It can't be removed then, but its snapshots can.
	VolumeBusy FaultKind = "volume-busy"
	// SnapshotHeld puts a ZFS hold on the snapshot named Snapshot of a volume that matches Volume.
	SnapshotHeld FaultKind = "snapshot-held"
)

// The points at which Hold can hold a request.
const (
	PointArrival = "arrival" // read, not yet authenticated
	PointQueue   = "queue"   // authenticated by pveproxy, waiting for pvedaemon, which authenticates it again
	PointFork    = "fork"    // all checks of credentials passed except the method's own, nothing executed yet
	PointLock    = "lock"    // only restores: all checks before the task passed, the guest's lock not yet taken
	PointReply   = "reply"   // executed, reply on its way
)

// Fault says what goes wrong, and for which requests or tasks.
type Fault struct {
	Kind FaultKind `json:"kind"`
	// Method, Path, Node and Auth select requests; empty matches all. Path is below /api2/json, with * for one segment
	// and a final ** for the rest. Node is the executing node, or at PointArrival, the receiving one.
	Method string `json:"method,omitempty"`
	Path   string `json:"path,omitempty"`
	Node   string `json:"node,omitempty"`
	Auth   string `json:"auth,omitempty"`
	// TaskType, VMID and Stage select tasks, with Node and Auth.
	TaskType string `json:"task_type,omitempty"`
	VMID     int    `json:"vmid,omitempty"`
	Stage    string `json:"stage,omitempty"`
	// Volume is a pattern of volume ids, as in path.Match.
	Volume string `json:"volume,omitempty"`
	// Snapshot selects a snapshot of the volume, for SnapshotHeld.
	Snapshot string `json:"snapshot,omitempty"`
	// Times is how often the fault occurs; 0 means once, negative always.
	Times int `json:"times,omitempty"`

	Point      string        `json:"point,omitempty"`
	Status     int           `json:"status,omitempty"`
	Reason     string        `json:"reason,omitempty"`
	Body       string        `json:"body,omitempty"`
	Text       string        `json:"text,omitempty"`
	After      bool          `json:"after,omitempty"`
	ClientGone bool          `json:"client_gone,omitempty"`
	Unlisted   bool          `json:"unlisted,omitempty"`
	NoLog      bool          `json:"no_log,omitempty"`
	Delay      time.Duration `json:"delay,omitempty"` // nanoseconds
}

func (f *Fault) check() error {
	kinds := []FaultKind{
		FaultAnswer, FaultCut, FaultHold, FaultActiveLock, FaultNoWorker, FaultBadUPID, FaultRepeat, TaskHold, TaskDelay,
		TaskFail, TaskKill, TaskForget, VolumeStuck, VolumeBusy, SnapshotHeld,
	}
	if !slices.Contains(kinds, f.Kind) {
		return fmt.Errorf("inject fault: kind %q is unknown: use one of %v", f.Kind, kinds)
	}
	if f.Kind == FaultAnswer && f.Status == 0 {
		return fmt.Errorf("inject fault: kind %q needs a status", f.Kind)
	}
	if f.Kind == FaultHold && !slices.Contains([]string{PointArrival, PointQueue, PointFork, PointLock, PointReply}, f.Point) {
		return fmt.Errorf("inject fault: kind %q needs a point, not %q", f.Kind, f.Point)
	}
	if f.Kind == SnapshotHeld && f.Snapshot == "" {
		return fmt.Errorf("inject fault: kind %q needs a snapshot", f.Kind)
	}
	if _, err := path.Match(f.Volume, ""); err != nil {
		return fmt.Errorf("inject fault: volume pattern %q: %w", f.Volume, err)
	}
	return nil
}

// InjectedFault is an active or past fault.
type InjectedFault struct {
	clock    *Scheduler
	Fault    Fault // immutable
	id       int
	left     int // remaining times; negative: unlimited
	hits     int
	reached  chan struct{}
	held     []*held
	released bool
}

// Faults holds the faults of a cluster, in the order in which they are tried.
type Faults struct {
	clock  *Scheduler
	faults []*InjectedFault
	seq    int
}

// NewFaults returns an empty list.
func NewFaults(c *Scheduler) *Faults { return &Faults{clock: c} }

// All returns all faults, including inactive ones. The caller must hold the clock's mutex and must not change the slice.
func (l *Faults) All() []*InjectedFault { return l.faults }

// Inject activates a fault.
func (l *Faults) Inject(f Fault) (*InjectedFault, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	in := &InjectedFault{clock: l.clock, Fault: f, left: max(1, f.Times), reached: make(chan struct{})}
	if f.Times < 0 {
		in.left = -1
	}
	l.clock.Do(func() {
		l.seq++
		in.id = l.seq
		l.faults = append(l.prune(), in)
	})
	return in, nil
}

// prune drops inactive faults once there are many, without changing the old slice.
func (l *Faults) prune() []*InjectedFault {
	if len(l.faults) < 256 {
		return l.faults
	}
	var kept []*InjectedFault
	for _, in := range l.faults {
		if in.left != 0 || len(in.held) > 0 {
			kept = append(kept, in)
		}
	}
	return kept
}

// Reached returns a channel that is closed when the fault first occurs.
func (in *InjectedFault) Reached() <-chan struct{} { return in.reached }

// Hits returns how often the fault has occurred.
func (in *InjectedFault) Hits() int {
	in.clock.Lock()
	defer in.clock.Unlock()
	return in.hits
}

// Release deactivates the fault and continues everything that it holds.
func (in *InjectedFault) Release() { in.clock.Do(in.release) }

// Remove deactivates the fault. Requests and tasks that it holds stay held.
func (in *InjectedFault) Remove() { in.clock.Do(func() { in.left = 0 }) }

// Released reports whether the fault was released.
func (in *InjectedFault) Released() bool { return in.released }

// FaultState describes a fault for other processes.
type FaultState struct {
	Fault

	ID    int    `json:"id"`
	Hits  int    `json:"hits"`
	Held  int    `json:"held"`
	Delay string `json:"delay,omitempty"` // as in "2s"
}

// State returns the fault with what it has done so far.
func (in *InjectedFault) State() FaultState {
	in.clock.Lock()
	defer in.clock.Unlock()
	return in.state()
}

// States returns the state of all faults.
func (l *Faults) States() []FaultState {
	l.clock.Lock()
	defer l.clock.Unlock()
	var all []FaultState
	for _, in := range l.faults {
		all = append(all, in.state())
	}
	return all
}

// Change applies f to the fault with this id, and reports whether there is one.
func (l *Faults) Change(id string, f func(*InjectedFault)) (found bool) {
	l.clock.Lock()
	i := slices.IndexFunc(l.faults, func(in *InjectedFault) bool { return strconv.Itoa(in.id) == id })
	all := l.faults
	l.clock.Unlock()
	if i < 0 {
		return false
	}
	f(all[i])
	return true
}

func (in *InjectedFault) state() FaultState {
	return FaultState{Fault: in.Fault, ID: in.id, Hits: in.hits, Held: len(in.held), Delay: in.Fault.Delay.String()}
}

func (in *InjectedFault) release() {
	in.left, in.released = 0, true
	held := in.held
	in.held = nil
	for _, h := range held {
		h.goOn()
	}
}

// held is a request or task that a fault holds.
type held struct{ goOn func() }

// Strike counts an occurrence. The caller must hold the clock's mutex, here and in the methods below.
func (in *InjectedFault) Strike() {
	if in.hits == 0 {
		close(in.reached)
	}
	in.hits++
	if in.left > 0 {
		in.left--
	}
}

// Hold calls then when the fault is released, or for a request, after its delay.
func (in *InjectedFault) Hold(then func()) {
	h := &held{goOn: then}
	in.held = append(in.held, h)
	if in.Fault.Kind != FaultHold || in.Fault.Delay <= 0 {
		return
	}
	in.clock.After(in.Fault.Delay, func() {
		if i := slices.Index(in.held, h); i >= 0 {
			in.held = slices.Delete(in.held, i, i+1)
			then()
		}
	})
}

// FaultRequest has the properties by which faults select requests.
type FaultRequest struct {
	Method, Path, Node string
	Auth               string // the claimed id until the request is authenticated
}

// Matches reports whether the fault selects this request.
func (in *InjectedFault) Matches(r FaultRequest) bool {
	f := &in.Fault
	if in.left == 0 || !f.selectsCaller(r.Node, r.Auth) {
		return false
	}
	return selects(f.Method, r.Method) && matchPath(f.Path, r.Path)
}

func (f *Fault) selectsCaller(node, auth string) bool {
	return selects(f.Node, node) && selects(f.Auth, auth)
}

// selects reports whether a value passes a filter. An empty filter selects everything.
func selects(filter, value string) bool { return filter == "" || filter == value }

func matchPath(pattern, p string) bool {
	if pattern == "" {
		return true
	}
	want, got := strings.Split(pattern, "/"), strings.Split(p, "/")
	for i, w := range want {
		if w == "**" {
			return true
		}
		if i >= len(got) {
			return false
		}
		if ok, err := path.Match(w, got[i]); err != nil || !ok {
			return false
		}
	}
	return len(want) == len(got)
}

// FaultTask has the properties by which faults select tasks.
type FaultTask struct {
	Type, Node, Auth string
	VMID             string // or another id
}

// OnTask returns the first fault of the given kinds for a task at a stage, and counts it as an occurrence.
func (l *Faults) OnTask(t FaultTask, stage string, kinds ...FaultKind) *InjectedFault {
	for _, in := range l.faults {
		f := &in.Fault
		if in.left == 0 || !slices.Contains(kinds, f.Kind) {
			continue
		}
		onGuest := f.VMID == 0 || strconv.Itoa(f.VMID) == t.VMID
		atStage := selects(f.TaskType, t.Type) && selects(f.Stage, stage)
		if onGuest && atStage && f.selectsCaller(t.Node, t.Auth) {
			in.Strike()
			return in
		}
	}
	return nil
}

// Stuck returns the error of a VolumeStuck fault for the volume, or "".
func (l *Faults) Stuck(volid string) string {
	in := l.onVolume(VolumeStuck, volid, "")
	switch {
	case in == nil:
		return ""
	case in.Fault.Text != "":
		return in.Fault.Text
	}
	return "unlink '" + volid + "' failed - Operation not permitted"
}

// Busy reports whether a VolumeBusy fault strikes the volume.
func (l *Faults) Busy(volid string) bool { return l.onVolume(VolumeBusy, volid, "") != nil }

// Held reports whether a SnapshotHeld fault strikes a snapshot of the volume.
func (l *Faults) Held(volid, snapshot string) bool {
	return l.onVolume(SnapshotHeld, volid, snapshot) != nil
}

// onVolume strikes with the first matching fault and returns it, or nil.
func (l *Faults) onVolume(kind FaultKind, volid, snapshot string) *InjectedFault {
	for _, in := range l.faults {
		if in.left == 0 || in.Fault.Kind != kind || in.Fault.Snapshot != snapshot {
			continue
		}
		if ok, err := path.Match(in.Fault.Volume, volid); err == nil && (ok || in.Fault.Volume == "") {
			in.Strike()
			return in
		}
	}
	return nil
}
