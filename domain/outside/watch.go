// Package outside notices guests, disks and backups that were destroyed without an op, and calls that reach the host after their op
// has ended.
//
// The host's task lists show them, but forget tasks after some hundred others. So the leader reads them often, and records
// how far it has read. The next one continues there. What a list has forgotten by then is recorded as a gap.
package outside

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// lookEvery is the interval between looks. Each takes one call for each node, and three others.
	lookEvery = 30 * time.Second
	// recordAfter is the number of tasks on a node after which the progress is recorded. It is well below the 450 tasks
	// that a node usually remembers, so a short restart leaves no gap.
	recordAfter = 100
	// maxReports is the number of reports after which the progress is recorded.
	maxReports = 1000
	// clocksApart is the largest accepted difference between the clocks of writ and a node.
	clocksApart = time.Minute
)

// Config is what a Watcher needs.
type Config struct {
	Identity journal.Identity // of the present term
	Store    eventstore.Store
	Clock    journal.Clock
	Host     Host
	// Ordered reports whether an op on record has started a task, or may have. Without a UPID, it reports whether an op
	// may have destroyed the guest since Began.
	Ordered func(ctx context.Context, t Task) (bool, error)
	// Lost reports whether a task that Ordered has accepted belongs to an attempt that the ledger has lost in a restore. Such a task is
	// recorded without an alarm. Optional.
	Lost func(ctx context.Context, t Task) (bool, error)
	// CheckAttempt records a task of [Tasks.OfAttempts] if it contradicts the record: see [Task.Contradicts]. It may get a task more
	// than once. Optional.
	CheckAttempt func(ctx context.Context, t Task) error
	// Expected are users and API tokens whose destroys raise no alarm.
	Expected []string
	Log      *slog.Logger
	// Report gets the result of each look, unless it is nil.
	Report func(error)
}

// A Watcher watches a cluster during one term of the leader.
type Watcher struct {
	cfg       Config
	journal   journal.Updater[state]
	marks     map[string]Mark      // by node
	guests    map[int]*listedGuest // by VMID
	needsSave bool                 // the progress should be recorded
	// These fields cover the time since the progress was last recorded.
	tasks   map[string]int // the number that was read, by node
	reports int
	missed  []Gap
}

// New returns a watcher.
func New(cfg Config) *Watcher {
	return &Watcher{cfg: cfg, journal: journal.New(cfg.Store, cfg.Clock, stream(cfg.Identity.Site.Agent)), tasks: make(map[string]int)}
}

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	for failing := false; ; {
		err := w.poll(ctx)
		if ctx.Err() != nil {
			return
		}
		if w.cfg.Report != nil {
			w.cfg.Report(err)
		}
		if err != nil && !failing {
			w.cfg.Log.Warn("can't see everything that is destroyed outside writ, trying again", "err", err)
		}
		failing = err != nil
		if w.cfg.Clock.Wait(ctx, lookEvery) != nil {
			return
		}
	}
}

// poll reads what is new. After an error, the next poll repeats what is missing.
func (w *Watcher) poll(ctx context.Context) error {
	on, err := w.cfg.Host.NodesOn(ctx)
	if err != nil {
		return err
	}
	if err := w.resume(ctx); err != nil {
		return err
	}

	maps.DeleteFunc(w.marks, func(node string, _ Mark) bool {
		_, member := on[node]
		return !member
	})

	var failed []error
	var read []newTasks
	for node, isOn := range on {
		if !isOn {
			continue // it starts no tasks, and keeps its list
		}
		r := newTasks{node: node}
		if mark, known := w.marks[node]; known {
			r.after = &mark
		}
		if r.Tasks, err = w.cfg.Host.TasksAfter(ctx, node, r.after); err != nil {
			failed = append(failed, err)
			continue
		}
		read = append(read, r)
	}

	unjudged := w.checkTasks(ctx, read)
	// The guests come last: a guest that is missing here and was destroyed by a task above is already off the list.
	failed = append(failed, unjudged, w.compareGuests(ctx))

	// If only some tasks could be reported, the next look must know which ones. Recording the progress would discard that list.
	if w.needsSave && unjudged == nil {
		failed = append(failed, w.save(ctx))
	}
	return errors.Join(failed...)
}

// resume continues where the last leader has stopped.
func (w *Watcher) resume(ctx context.Context) error {
	if w.marks != nil {
		return nil
	}

	s, err := w.journal.Read(ctx)
	if err != nil {
		return err
	}

	w.marks, w.guests = make(map[string]Mark), make(map[int]*listedGuest)
	if s.read == nil {
		return nil
	}

	maps.Copy(w.marks, s.read.Nodes)
	for node, types := range s.read.Guests {
		for typ, vmids := range types {
			for _, vmid := range vmids {
				if !slices.Contains(s.gone, vmid) {
					guest := Guest{Guest: op.Guest{Type: typ, VMID: vmid}, Node: node}
					w.guests[vmid] = &listedGuest{Guest: guest, first: s.read.At, last: s.read.At}
				}
			}
		}
	}
	return nil
}

// newTasks holds what is new in a node's task list.
type newTasks struct {
	Tasks

	node  string
	after *Mark // nil: the node is new
}

// checkTasks reports what new tasks destroyed. It judges those of all nodes in the order of their ends: a guest can leave one
// node before a backup is restored under its VMID on another.
func (w *Watcher) checkTasks(ctx context.Context, read []newTasks) error {
	var all []Task
	for _, r := range read {
		all = append(all, r.List...)
	}
	slices.SortStableFunc(all, func(a, b Task) int { return a.Ended.Compare(b.Ended) })

	for _, t := range all {
		if err := w.checkTask(ctx, t); err != nil {
			return err
		}
	}

	// This comes second, so that an op that can't be read hides no bypass.
	if err := w.checkAttempts(ctx, read); err != nil {
		return err
	}

	now := w.cfg.Clock.Now().UTC()
	for _, r := range read {
		if r.Forgot {
			gap := Gap{Node: r.node, From: r.after.Ended, To: r.From}
			if gap.To.IsZero() {
				gap.To = now
			}
			w.missed = append(w.missed, gap)
		}

		if r.Last.Ended.IsZero() {
			r.Last.Ended = now
		}
		w.marks[r.node] = r.Last
		w.tasks[r.node] += r.Read
		isNewNode := r.after == nil
		if isNewNode || r.Forgot || w.tasks[r.node] >= recordAfter {
			w.needsSave = true
		}
	}
	return nil
}

// checkAttempts compares writ's own tasks with the record. After an error no mark advances, so the next poll repeats that.
func (w *Watcher) checkAttempts(ctx context.Context, read []newTasks) error {
	if w.cfg.CheckAttempt == nil {
		return nil
	}

	for _, r := range read {
		for _, t := range r.OfAttempts {
			if err := w.cfg.CheckAttempt(ctx, t); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTask reports what a task destroyed, and notes what it moved.
func (w *Watcher) checkTask(ctx context.Context, t Task) error {
	if t.Target.Guest == nil {
		return w.report(ctx, t, "")
	}
	vmid, name := t.Target.Guest.VMID, ""
	before := w.guests[vmid]
	if before != nil && before.Type == t.Target.Guest.Type {
		name = before.Name
	}
	switch {
	case t.Moves:
		if before != nil && t.Failed == "" {
			before.mayBeGone = true
		}
		return nil
	case t.Restores && (before == nil || !before.first.Add(clocksApart).Before(t.Began)):
		// A new guest is listed as soon as its restore begins, and a virtual machine has no lock meanwhile. If the restore
		// fails, the host may remove the guest again.
		if t.Failed != "" {
			delete(w.guests, vmid)
		}
		return nil
	}
	if err := w.report(ctx, t, name); err != nil {
		return err
	}

	if t.Restores {
		// The guest keeps its age, or the next restore would seem to create it. A failed restore may have removed it.
		before.mayBeGone = t.Failed != ""
		return nil
	}
	delete(w.guests, vmid) // if it is still there, the next list has it again
	return nil
}

// report records what a task destroyed, unless the ledger has its op or its report. It raises an alarm unless people
// expect it. Without a UPID, the guest is missing.
func (w *Watcher) report(ctx context.Context, t Task, name string) error {
	ordered, err := w.cfg.Ordered(ctx, t)
	lost := false
	if err == nil && ordered && w.cfg.Lost != nil {
		lost, err = w.cfg.Lost(ctx, t)
	}
	if err != nil || (ordered && !lost) {
		return err
	}

	e := &Destroyed{
		Header: w.header(), Target: t.Target, Name: name, User: t.User, UPID: t.UPID, Time: t.Ended, Replaced: t.Restores, Failed: t.Failed,
		Expected: lost || slices.Contains(w.cfg.Expected, t.User),
	}

	fresh := false
	_, err = w.journal.Update(ctx, func(s state) (journal.Event, error) {
		fresh = e.UPID == "" || !slices.Contains(s.reported, e.UPID)
		if !fresh {
			return nil, nil
		}
		return e, nil
	})
	if err != nil || !fresh {
		return err
	}

	w.reports++
	w.needsSave = w.needsSave || w.reports >= maxReports
	if !e.Expected {
		journal.Alarm(w.cfg.Log, "something was destroyed without an order", "detail", e.String(), "upid", e.UPID)
	}
	return nil
}

// save records how far the task lists were read.
func (w *Watcher) save(ctx context.Context) error {
	e := &TasksRead{Header: w.header(), Nodes: w.marks, Guests: make(map[string]map[op.GuestType][]int), Missed: w.missed}
	for _, vmid := range slices.Sorted(maps.Keys(w.guests)) {
		g := w.guests[vmid]
		if g.mayBeGone {
			continue
		}
		if e.Guests[g.Node] == nil {
			e.Guests[g.Node] = make(map[op.GuestType][]int)
		}
		e.Guests[g.Node][g.Type] = append(e.Guests[g.Node][g.Type], vmid)
	}

	_, err := w.journal.Update(ctx, func(state) (journal.Event, error) { return e, nil })
	if err != nil {
		return err
	}

	if len(w.missed) > 0 {
		journal.Alarm(w.cfg.Log, "some tasks of the host were never read", "detail", Missed(w.missed))
	}

	w.missed = nil
	w.reports = 0
	w.needsSave = false
	clear(w.tasks)
	return nil
}

// Missed describes gaps for people.
func Missed(gaps []Gap) string {
	var texts []string
	for _, g := range gaps {
		texts = append(texts, g.String())
	}
	return "what was destroyed outside writ isn't known for " + strings.Join(texts, ", ")
}

func (w *Watcher) header() Header {
	id := w.cfg.Identity
	return Header{Agent: id.Site.Agent, Instance: id.Instance, Epoch: id.Epoch, At: w.cfg.Clock.Now().UTC()}
}
