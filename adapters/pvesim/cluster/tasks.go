package cluster

import (
	"maps"
	"slices"
)

// This file runs the tasks of a simulated cluster in named stages and keeps their logs and lists.

// Tasks holds the tasks of all nodes.
type Tasks struct {
	cluster    *Cluster
	logs       map[*Node]*TaskLog
	clusterLog clusterLog
}

// NewTasks returns an empty list of tasks.
func NewTasks(cl *Cluster) *Tasks {
	return &Tasks{cluster: cl, logs: map[*Node]*TaskLog{}}
}

type call struct {
	*Call

	s *Tasks
}

func (s *Tasks) with(f func(*call)) func(*Call) {
	return func(c *Call) { f(&call{Call: c, s: s}) }
}

// The stages of a destroy, in order. StageFree has the volume's index appended, as in "free:0". StageStray, "stray0" and
// so on are for unreferenced disks.
const (
	StageStart  = "start"
	StageLock   = "lock"
	StageCheck  = "check"
	StageFree   = "free:"
	StageStray  = "stray"
	StageZombie = "zombie"
	StageAccess = "access"
	StagePurge  = "purge"
	StageUnlink = "unlink"
	StageAct    = "act"
)

// Stages of storage tasks:
//   - deleting a volume: start, lock, free:0, end
//   - pruning backups: start, check, free:0 and so on, end
//   - removing a pool: start, lock, destroy, config, wipe:0 and so on, end
//   - wiping a disk: start, wipe, zero, end
const (
	StageDestroy = "destroy"
	StageConfig  = "config"
	StageWipe    = "wipe"
	StageZero    = "zero"
	StageEnd     = "end" // all is done, but the verdict isn't written
)

// Stages of restores and backups:
//   - restoring a VM: start, check, lock, header, stub (the old config is gone), free:0 and so on, allocate:0 and so on,
//     extract, config, end
//   - restoring a container: start, lock, check, header, allocate:0 and so on, free:0 and so on, stub, extract, config, end
//   - backup: start, lock, job; for each guest mark (the config is locked), stop, archive, store (the backup exists),
//     prune, unlock; end
const (
	StageHeader   = "header"
	StageStub     = "stub"
	StageAllocate = "allocate:"
	StageExtract  = "extract"
	StageJob      = "job"
	StageArchive  = "archive"
	StageStore    = "store"
	StagePrune    = "prune"
	StageUnlock   = "unlock"
)

// Stages of power tasks, which have start, lock, act and end. A reboot has stop in place of act, and a container's also
// up.
const (
	StageOverrule = "overrule" // a stop's overrule-shutdown, before its lock
	StageStop     = "stop"     // of a reboot, and of a rollback of a running guest
	StageUp       = "up"       // of a reboot, and of a rollback with start
)

// Stages of snapshot tasks and similar, between start and end:
//   - create: prepare, memory (with vmstate), volume:0 and so on, finish
//   - delete: migration-lock, check, mark, prepare, memory, record:memory, volume:0, record:0 and so on, finish
//   - rollback: migration-lock, check, stop, mark, volume:0 and so on, finish, up
//   - template: lock, prepare, volume:0 and so on
//   - clone: as a template, then finish
//   - resize: lock, act
//   - request to HA: act; the migration that follows: migration-lock, act
//
// A lock stage comes before each stage that reads or writes the config; a rollback has one before check, stop and mark.
const (
	StageMigration = "migration-lock"
	StagePrepare   = "prepare"
	StageMark      = "mark" // the config is locked
	StageMemory    = "memory"
	StageVolume    = "volume:"
	StageRecord    = "record:"
	StageFinish    = "finish"
	StageCleanup   = "cleanup" // of a VM's migration that has failed or was stopped; only for TaskKill
)

// Limits of Proxmox VE's task lists.
const (
	indexLimit  = 50000 // bytes, after which index becomes index.1
	activeLimit = 25    // rows in active, including running tasks
)

// TaskLog is /var/log/pve/tasks of a node.
type TaskLog struct {
	Logs     map[string]*Task // log files, by UPID
	active   []*Task          // running tasks and the latest finished ones, newest last
	index    []*Task          // oldest first
	index1   []*Task          // the previous index
	size     int              // of index, in bytes
	newest   *Task            // the last archived one
	inFlight map[*Task]struct{}
}

func (l *TaskLog) begin(t *Task) {
	if l.inFlight == nil {
		l.inFlight = map[*Task]struct{}{}
	}
	l.Logs[t.UPID] = t
	l.inFlight[t] = struct{}{}
	l.active = append(l.active, t)
	l.trim()
}

// trim drops the oldest finished tasks from active.
func (l *TaskLog) trim() {
	for i := 0; len(l.active) > activeLimit && i < len(l.active); {
		if l.active[i].Alive {
			i++
			continue
		}
		l.active = slices.Delete(l.active, i, i+1)
	}
}

// finish adds an ended task to the index.
func (l *TaskLog) finish(t *Task) {
	delete(l.inFlight, t)
	if !t.reaped {
		// Without its parent, only the log file is left.
		l.active = slices.DeleteFunc(l.active, func(o *Task) bool { return o == t })
		return
	}
	t.listed = true
	l.index = append(l.index, t)
	l.newest = t
	l.size += len(t.UPID) + len(" 00000000 ") + len(t.exit) + 1
	if l.size > indexLimit {
		l.index1 = l.index
		l.index = nil
		l.size = 0
	}
	l.trim()
}

// Running returns the running workers by process id.
func (l *TaskLog) Running() []*Task {
	return slices.SortedFunc(maps.Keys(l.inFlight), func(a, b *Task) int { return a.PID - b.PID })
}

// NoticeDeadTasks dates the end of the tasks that died with their node. A task's listed end is when the node notices it
// (RESTEnvironment.pm#active_workers), which is after its next start.
func (l *TaskLog) NoticeDeadTasks() {
	for _, t := range slices.Concat(l.index1, l.index) {
		if t.diedWithNode {
			t.diedWithNode = false
			t.end = t.Node.Now().Unix()
		}
	}
}

// Forget removes a task's log file and its rows.
func (l *TaskLog) Forget(upid string) {
	gone := func(t *Task) bool { return t.UPID == upid }
	delete(l.Logs, upid)
	l.active = slices.DeleteFunc(l.active, gone)
	l.index = slices.DeleteFunc(l.index, gone)
	l.index1 = slices.DeleteFunc(l.index1, gone)
}

// clusterLog is a ring buffer that all nodes share, newest last.
type clusterLog struct {
	entries []logEntry
	uid     int
	size    int
}

type logEntry struct {
	uid  int
	at   int64
	node string
	user string
	msg  string
}

const clusterLogSize = 128 * 1024

func (l *clusterLog) add(n *Node, user, msg string) {
	l.uid++
	e := logEntry{uid: l.uid, at: n.Now().Unix(), node: n.Name, user: user, msg: msg}
	l.entries = append(l.entries, e)
	l.size += e.bytes()
	for l.size > clusterLogSize {
		l.size -= l.entries[0].bytes()
		l.entries = l.entries[1:]
	}
}

func (e *logEntry) bytes() int { return 48 + len(e.node) + len(e.user) + len(e.msg) }

// LogOf returns the task log of a node.
func (s *Tasks) LogOf(n *Node) *TaskLog {
	l := s.logs[n]
	if l == nil {
		l = &TaskLog{Logs: map[string]*Task{}}
		s.logs[n] = l
	}
	return l
}

// Rotate drops all finished tasks from the lists.
func (l *TaskLog) Rotate() {
	l.index = nil
	l.index1 = nil
	l.size = 0
	l.active = slices.DeleteFunc(l.active, func(t *Task) bool { return !t.Alive })
}
