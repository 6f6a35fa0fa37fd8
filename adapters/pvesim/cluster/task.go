package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Task is a worker process, running or ended.
type Task struct {
	s     *Tasks
	Node  *Node
	UPID  string
	PID   int
	start int64 // node clock
	ticks int   // process start since boot, in 1/100 s
	Type  string
	ID    string
	User  string // authentication id, token included
	Tag   string // of the request that started it

	lines    []string
	warnings int
	Alive    bool
	exit     string
	end      int64
	listed   bool // in the list of active tasks
	reaped   bool // its parent archives it when it ends

	diedWithNode bool // and the node hasn't noticed that yet

	stages        []Stage
	faultsApplied bool // to the coming stage
	timePassed    bool // the coming stage's duration has passed
	blocked       bool
	inRunStages   bool
	epoch         int // grows when the task is woken, so that stale timers and faults do nothing
	Interrupted   bool
	slow          time.Duration // added to the coming stage by a fault
	abandon       func()        // stops waiting for a lock
	// waiting returns the error of not getting that lock. It is nil while no lock is being waited for.
	waiting func(why string) string
	release []func() // locks, which the kernel releases when the process ends
	After   []func() // run once it has ended in any way
	// Unwind is the clean-up of a worker that dies of an error, at any stage. It returns the error text. A killed
	// worker doesn't run it.
	Unwind func(text string) string
}

// Stage is a named step of a worker.
type Stage struct {
	Name  string
	Takes time.Duration
	// SurvivesInterrupt means that the code turns an interrupt into a warning for its volume.
	SurvivesInterrupt bool
	// Cleanup runs when this stage fails or is interrupted, but not when the worker is killed.
	Cleanup func(t *Task)
	// One of these is set. Wait calls resume when it is over.
	Do   func(t *Task) string
	Wait func(t *Task, resume func(failure string))
}

// Fork starts a worker and answers the call with its UPID, in the order of PVE::RESTEnvironment::fork_worker: start
// time, fork, log file, release of the worker, cluster log, list of active tasks, reply.
func (s *Tasks) Fork(c *Call, typ, id string, stages ...Stage) {
	c.ReportAdmission()
	t := s.NewTask(c.Node, typ, id, c.Auth, stages)
	t.Tag = c.Request.Tag
	if len(t.UPID) > 255 {
		// The log file is named after the UPID.
		c.Fail("starting worker failed: unable to create file '" + t.logPath() + "' - File name too long")
		return
	}

	if in := c.Armed(FaultNoWorker); in != nil {
		t.listUnstarted(in.Fault.NoLog)
		c.Fail("got no worker upid - start worker failed")
		return
	}

	t.Begin()
	lock := c.Armed(FaultActiveLock)
	if lock != nil {
		t.listed = false
		t.reaped = !lock.Fault.Unlisted
	}

	// The worker runs even if the caller doesn't get the UPID.
	t.RunStages()
	if lock != nil {
		text := cmp.Or(lock.Fault.Text, "can't lock file '/var/log/pve/tasks/.active.lock' - got timeout")
		c.Fail(text)
		return
	}
	c.OK(t.UPID)
}

// Spawn starts a worker without a request.
func (s *Tasks) Spawn(n *Node, typ, id, user string, stages ...Stage) {
	t := s.NewTask(n, typ, id, user, stages)
	t.Begin()
	t.RunStages()
}

// NewTask makes a worker that has not begun.
func (s *Tasks) NewTask(n *Node, typ, id, user string, stages []Stage) *Task {
	n.LastPID += 1 + s.cluster.Random.IntN(20)
	if n.LastPID > 4000000 {
		n.LastPID = 1000
	}
	t := &Task{
		s: s, Node: n, Type: typ, ID: id, User: user, stages: stages, PID: n.LastPID, Alive: true,
		listed: true, reaped: true,
		start: n.Now().Unix(), ticks: int(s.cluster.Clock.Now().Sub(n.Boot).Milliseconds() / 10),
	}
	t.UPID = fmt.Sprintf("UPID:%s:%08X:%08X:%08X:%s:%s:%s:", n.Name, t.PID, t.ticks, t.start, typ, id, user)
	return t
}

func (t *Task) logPath() string {
	return fmt.Sprintf("/var/log/pve/tasks/%X/%s", t.start&0xf, t.UPID)
}

// Begin enters the worker in the lists.
func (t *Task) Begin() {
	t.s.LogOf(t.Node).begin(t)
	t.s.clusterLog.add(t.Node, t.User, "starting task "+t.UPID)
}

// listUnstarted lists a worker that never began. Its parent kills it and logs its end as usual
// (RESTEnvironment.pm#log_task_result).
func (t *Task) listUnstarted(noLog bool) {
	t.s.LogOf(t.Node).begin(t)
	t.Alive = false
	t.exit = "unexpected status"
	t.end = t.Node.Now().Unix()
	t.s.clusterLog.add(t.Node, t.User, "end task "+t.UPID+" "+t.exit)
	t.s.LogOf(t.Node).finish(t)
	if noLog {
		delete(t.s.LogOf(t.Node).Logs, t.UPID)
	}
}

// Print writes a line to the task's log.
func (t *Task) Print(line string) { t.lines = append(t.lines, line) }

// Warn logs a warning and counts it for the verdict.
func (t *Task) Warn(text string) {
	t.warnings++
	t.Print("WARN: " + text)
}

// Prepend inserts stages before the remaining ones.
func (t *Task) Prepend(stages ...Stage) { t.stages = append(stages, t.stages...) }

// RunStages runs stages until the task has to wait or is over.
func (t *Task) RunStages() {
	if t.inRunStages {
		return // a stage resumed at once, and the loop below continues
	}
	t.inRunStages = true
	defer func() { t.inRunStages = false }()

	for t.Alive && !t.blocked {
		if len(t.stages) == 0 {
			t.succeed()
			return
		}
		st := t.stages[0]
		switch {
		case !t.faultsApplied:
			t.faultsApplied = true
			t.applyFaults(st)
		case !t.timePassed:
			t.timePassed = true
			takes := st.Takes + t.slow
			t.slow = 0
			if takes > 0 {
				t.s.cluster.Clock.After(takes, t.block())
			}
		default:
			t.stages = t.stages[1:]
			t.faultsApplied, t.timePassed = false, false
			t.runStage(st)
		}
	}
}

// block stops RunStages and returns the function that continues it once.
func (t *Task) block() (wake func()) {
	t.blocked = true
	t.epoch++
	epoch := t.epoch
	return func() {
		if t.epoch == epoch {
			t.wake()
		}
	}
}

func (t *Task) wake() {
	t.epoch++
	t.blocked = false
	t.RunStages()
}

func (t *Task) target() FaultTask {
	return FaultTask{Type: t.Type, Node: t.Node.Name, Auth: t.User, VMID: t.owner()}
}

func (t *Task) applyFaults(st Stage) {
	in := t.s.cluster.Faults.OnTask(t.target(), st.Name, TaskHold, TaskDelay, TaskFail, TaskKill)
	if in == nil {
		return
	}
	switch in.Fault.Kind { //nolint:exhaustive // the four that were asked for
	case TaskHold:
		in.Hold(t.block())
	case TaskDelay:
		t.slow = in.Fault.Delay
	case TaskFail:
		t.failAt(st, cmp.Or(in.Fault.Text, "simulated failure"))
	default:
		t.Kill()
	}
}

func (t *Task) runStage(st Stage) {
	if st.Do != nil {
		if failure := st.Do(t); failure != "" {
			t.failAt(st, failure)
		}
		return
	}
	wake := t.block()
	st.Wait(t, func(failure string) {
		if !t.Alive {
			return
		}
		if failure != "" {
			t.failAt(st, failure)
			return
		}
		wake()
	})
}

func (t *Task) succeed() {
	if t.warnings > 0 {
		verdict := "WARNINGS: " + strconv.Itoa(t.warnings)
		t.Print("TASK " + verdict)
		t.finish(verdict)
		return
	}
	t.Print("TASK OK")
	t.finish("OK")
}

// failAt ends the task with an error, after the stage's clean-up.
func (t *Task) failAt(st Stage, text string) {
	if st.Cleanup != nil {
		st.Cleanup(t)
	}
	if t.Alive {
		t.fail(text)
	}
}

// KilledInCleanup reports whether a fault kills the worker during [Stage.Cleanup]. The host kills a worker that is still
// running 5 s after it was stopped.
func (t *Task) KilledInCleanup() bool {
	return t.s.cluster.Faults.OnTask(t.target(), StageCleanup, TaskKill) != nil
}

// BreakPipe ends the task of a command whose caller has gone.
func (t *Task) BreakPipe() {
	t.Print("TASK ERROR: broken pipe ")
	t.finish("broken pipe ")
}

// fail ends the task with an error on one line.
func (t *Task) fail(text string) {
	if t.Unwind != nil {
		clean := t.Unwind
		t.Unwind = nil
		text = clean(text)
	}
	text = strings.TrimSpace(strings.ReplaceAll(text, "\n", " "))
	t.Print("TASK ERROR: " + text)
	t.finish(text)
}

// Kill ends the worker without a verdict, like SIGKILL or the end of the host.
func (t *Task) Kill() { t.finish("unexpected status") }

func (t *Task) finish(exit string) {
	if !t.Alive {
		return
	}

	if t.s.LogOf(t.Node).Logs[t.UPID] == nil {
		exit = "unexpected status" // the host reads the verdict from the log
	}

	t.Alive = false
	t.exit = exit
	t.end = t.Node.Now().Unix()
	t.diedWithNode = t.Node.Down
	t.epoch++
	if t.abandon != nil {
		t.abandon()
		t.abandon = nil
	}

	if !t.Node.Down {
		t.s.clusterLog.add(t.Node, t.User, "end task "+t.UPID+" "+exit)
	}
	t.s.LogOf(t.Node).finish(t)
	if t.s.cluster.Faults.OnTask(t.target(), "", TaskForget) != nil {
		t.s.LogOf(t.Node).Forget(t.UPID)
	}

	held := slices.Concat(t.release, t.After)
	t.release, t.After = nil, nil
	for _, f := range held {
		f()
	}
}

// Interrupt is SIGTERM from "stop task".
func (t *Task) Interrupt() {
	switch {
	case !t.Alive:
	case t.waiting != nil:
		t.fail(t.waiting("received interrupt"))
	case len(t.stages) > 0 && t.stages[0].SurvivesInterrupt:
		t.Interrupted = true
		t.timePassed = true
		t.wake()
	case len(t.stages) > 0 && t.faultsApplied:
		t.failAt(t.stages[0], "received interrupt")
	default:
		t.fail("received interrupt")
	}
}

// Unlock releases the lock that was taken last.
func (t *Task) Unlock() {
	if n := len(t.release); n > 0 {
		free := t.release[n-1]
		t.release = t.release[:n-1]
		free()
	}
}

// Instant returns a stage that acts at one moment, after its duration. f returns an error text or "".
func Instant(name string, takes time.Duration, f func(t *Task) string) Stage {
	return Stage{Name: name, Takes: takes, Do: f}
}

// StartStage returns the time from the fork to the worker's first act.
func (s *Tasks) StartStage() Stage {
	return Instant(StageStart, s.cluster.Pace.Start, func(*Task) string { return "" })
}

// TakeLock waits for a lock and keeps it until Unlock or the end of the worker. failed returns the error text for a
// lock that it didn't get.
func (t *Task) TakeLock(key LockKey, limit time.Duration, failed func(why string) string, resume func(failure string)) {
	l := t.s.cluster.Locks.At(key)
	waited := l.Held()
	if waited {
		t.Print("trying to acquire lock...")
		t.waiting = failed
	}
	abandon := l.Acquire(limit, func(got bool) {
		t.waiting, t.abandon = nil, nil
		if !got {
			resume(failed("got timeout"))
			return
		}
		t.release = append(t.release, l.Release)
		if waited {
			t.Print(" OK")
		}
		resume("")
	})
	if t.waiting != nil {
		t.abandon = abandon
	}
}

// owner returns the VMID in the worker's id.
func (t *Task) owner() string {
	id, _, _ := strings.Cut(t.ID, "@")
	return id
}

// EndStage returns the stage after all work and before the verdict.
func EndStage() Stage { return Instant(StageEnd, 0, func(*Task) string { return "" }) }

// ForkAndWait starts a worker and checks each second, up to limit, whether it has ended. It answers null or the
// worker's error, and the UPID of a worker that still runs.
func (s *Tasks) ForkAndWait(c *Call, limit time.Duration, typ, id string, stages ...Stage) {
	if limit == 0 || c.Armed(FaultActiveLock) != nil || c.Armed(FaultNoWorker) != nil {
		s.Fork(c, typ, id, stages...)
		return
	}

	c.ReportAdmission()
	t := s.NewTask(c.Node, typ, id, c.Auth, stages)
	t.Begin()
	t.RunStages()

	end := s.cluster.Clock.Now().Add(limit)
	var look func()
	look = func() {
		ended := !t.Alive
		switch {
		case ended && (t.exit == "OK" || strings.HasPrefix(t.exit, "WARNINGS: ")):
			c.OK(nil)
		case ended:
			c.Fail(t.exit)
		case s.cluster.Clock.Now().Before(end):
			s.cluster.Clock.After(time.Second, look)
		default:
			c.OK(t.UPID)
		}
	}
	look()
}

// LockFailure returns the error text for a lock file.
func LockFailure(path string) func(why string) string {
	return func(why string) string { return "can't lock file '" + path + "' - " + why }
}

// Record records an effect on something other than a guest.
func (s *Tasks) Record(t *Task, e Effect) {
	if t != nil {
		e.Node = cmp.Or(e.Node, t.Node.Name)
		e.UPID = t.UPID
		e.Auth = t.User
		e.Tag = t.Tag
	}
	s.cluster.Effects.Add(e)
}
