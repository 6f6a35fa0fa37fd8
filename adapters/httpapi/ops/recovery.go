package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// This file lists the ops in flight, with what people need to settle them.

// Recovery is the recovery queue: the ops in flight, and what they are waiting for.
type Recovery struct {
	AsOf     string `json:"as_of" doc:"The cursor that the view of the queue has reached: ledger id, store and position. Empty before the first event. The state of each operation comes from its own stream."`
	CaughtUp bool   `json:"caught_up" doc:"True if the answer includes every event that was acknowledged before the call."`
	Surveyed bool   `json:"surveyed" doc:"False until recovery has picked up every operation that was in flight when the service started. Nothing is launched until then."`
	Halted   string `json:"halted,omitempty" doc:"ALARM: why launching is halted."`
	Remedy   string `json:"halted_remedy,omitempty" doc:"What to do about the halt, unless it ends by itself."`

	Ops []RecoveryItem `json:"ops" nullable:"false" doc:"Oldest first."`

	Outside []Destroyed `json:"destroyed_outside,omitempty" nullable:"false" doc:"What was destroyed outside writ in the last seven days, newest first."`

	Fenced []FencedGuest `json:"fenced" nullable:"false" doc:"Guests that stay protected against a late call. Their operation had no effect, and can't run again yet."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer lacks, and why, in sentences. Omitted if it lacks nothing."`
}

// outsideShown is how long things that were destroyed outside writ are shown.
const outsideShown = 7 * 24 * time.Hour

// destroyedOutside returns what was recently destroyed outside writ.
func (a *recoveryAPI) destroyedOutside(ctx context.Context) (all []Destroyed, err error) {
	newest, err := outside.List(ctx, a.Ledger, 0)
	for _, r := range newest.Reports {
		if !r.Expected && a.Now().Sub(r.At) <= outsideShown {
			all = append(all, destroyedOf(r.Destroyed))
		}
	}
	return all, err
}

// A RecoveryItem is one op in flight, with everything needed to settle it.
type RecoveryItem struct {
	Nonce    string    `json:"nonce,omitempty" doc:"The full nonce, for looking up and settling the operation."`
	OpID     string    `json:"op_id,omitempty"`
	Class    string    `json:"class,omitempty"`
	Target   Target    `json:"target"`
	Name     string    `json:"name,omitempty" doc:"The guest's name when the attempt began."`
	Attempt  int       `json:"attempt" doc:"The attempt that is in flight. A resolution must name it."`
	Revision *uint64   `json:"revision,omitempty" doc:"The revision of the operation's newest event. A resolution must name it, and becomes invalid when another event follows. Omitted if the stream is corrupt."`
	State    string    `json:"state,omitempty" enum:"absent,started,launching,task-running,succeeded,failed,voided" doc:"The operation's recorded state. If corrupt is set, this is the last readable state."`
	Since    time.Time `json:"since" doc:"The time of the operation's newest event."`
	UPID     string    `json:"upid,omitempty" doc:"The host's task, if known."`

	Advice    *job.Advice `json:"advice,omitempty" doc:"What holds the operation up, and what to do. In answers about the past, it is omitted until the attempt first needs people."`
	NextCheck time.Time   `json:"next_check,omitzero" doc:"When recovery checks the operation again. Omitted while it is checking."`

	Indeterminate bool         `json:"indeterminate" doc:"The last check couldn't determine the outcome. Recovery keeps checking. If the host no longer has the evidence, people must settle the operation."`
	WaitsFor      string       `json:"waits_for" doc:"What the operation is waiting for."`
	Detail        string       `json:"detail,omitempty" doc:"What recovery knew, and what it lacked, at its last check."`
	Look          []string     `json:"look" nullable:"false" doc:"What to check before settling the operation."`
	Resolutions   []Resolution `json:"resolutions,omitempty" nullable:"false" doc:"Signed resolutions that need more signatures, newest first."`
	Corrupt       string       `json:"corrupt,omitempty" doc:"Why the stream is corrupt. A corrupt operation never runs, and can't be settled."`
}

// NeedsAttention reports whether the op's outcome is unknown, and recovery isn't expected to find it alone.
func (it RecoveryItem) NeedsAttention() bool {
	return it.Corrupt != "" || (it.Indeterminate && !it.Advice.EndsAlone())
}

type recoveryOutput struct{ Body Recovery }

func (a *recoveryAPI) registerRecovery() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-recovery", Path: "/v1/recovery", Summary: "Show the recovery queue",
		Description: "Returns every operation in flight and what it is waiting for. " +
			"An operation with an unknown outcome ends with evidence from the host " +
			"or with a signed resolution.",
	}, Recovery{}, "The queue.", nil, route.ScopeRead), a.filterRecovery)
}

type recoveryInput struct {
	RowFilter

	State string `query:"state" enum:"started,launching,task-running,indeterminate,corrupt" doc:"Only operations in this state. All filters only apply to ops."`
}

func (a *recoveryAPI) filterRecovery(ctx context.Context, in *recoveryInput) (*recoveryOutput, error) {
	matches, p := in.CompileFor(ctx, a.Routes)
	if p != nil {
		return nil, p
	}
	out, err := a.listRecovery(ctx)
	if err != nil {
		return nil, err
	}
	out.Ops = slices.DeleteFunc(out.Ops, func(it RecoveryItem) bool {
		states := map[string]bool{"": true, it.State: true, "indeterminate": it.Indeterminate, "corrupt": it.Corrupt != ""}
		return !states[in.State] || !matches(it.Nonce, it.Name, it.Target, it.Since)
	})
	return &recoveryOutput{Body: out}, nil
}

// readQueue returns the unfinished ops, and those whose guests stay protected.
func (a *recoveryAPI) readQueue(ctx context.Context) (items, protected []recoveryqueue.Item, lag projections.Lag, err error) {
	read := func(queue RecoveryQueue) (err error) {
		items, err = queue.List(ctx)
		if err == nil {
			protected, err = queue.LeftProtected(ctx)
		}
		return err
	}

	if a.view == nil {
		lag = a.QueueLag() // before the list, which is then at least as recent
		err = read(a.queue)
	} else {
		lag, err = a.view.ReadLatest(ctx, false, func(rows projections.ViewReader) error { return read(recoveryqueue.New(rows)) })
	}
	return items, protected, lag, err
}

func (a *recoveryAPI) listRecovery(ctx context.Context) (Recovery, error) {
	left, waiting := a.left(), a.RecoveryEngine.Waiting()
	items, protected, lag, err := a.readQueue(ctx)
	if err != nil {
		return Recovery{}, a.Fault(ctx, "list the recovery queue", err)
	}

	out := Recovery{
		AsOf: a.AsOf(lag), CaughtUp: lag.CaughtUp, Surveyed: route.Ended(a.RecoveryEngine.Ready()), Ops: []RecoveryItem{},
		Incomplete: gapsOfView(lag),
	}
	if err := a.RecoveryEngine.Suspended(); err != nil {
		out.Halted, out.Remedy = err.Error(), "Find the cause, then restart the service."
		if passing := new(leader.TemporaryError); errors.As(err, &passing) {
			out.Remedy = "Launching resumes automatically once the cause is gone. If that takes long, run writ doctor."
		}
		if leader.MissedAcceptance(err) {
			out.Remedy = "Do that on this instance's machine."
		}
	}

	// The view may not yet have ops that the engine has only just given up on.
	for _, ans := range left {
		if !slices.ContainsFunc(items, func(it recoveryqueue.Item) bool { return it.Nonce == ans.Nonce }) {
			items = append(items, recoveryqueue.Item{Nonce: ans.Nonce})
		}
	}

	for _, it := range items {
		item, show, err := a.recoveryItem(ctx, it, left[it.Nonce])
		if what, ok := waiting[it.Nonce]; ok && item.Corrupt == "" {
			item.WaitsFor = what
		}
		if err != nil {
			return Recovery{}, a.Fault(ctx, "read an op in flight", err)
		}
		if show {
			out.Ops = append(out.Ops, item)
		}
	}
	slices.SortStableFunc(out.Ops, func(a, b RecoveryItem) int { return a.Since.Compare(b.Since) })

	if out.Fenced, err = a.fences(ctx, slices.Concat(items, protected), waiting); err != nil {
		return Recovery{}, a.Fault(ctx, "list the guests that are protected", err)
	}
	if out.Outside, err = a.destroyedOutside(ctx); err != nil {
		return Recovery{}, a.Fault(ctx, "list what was destroyed outside writ", err)
	}
	return out, nil
}

// left returns the ops that the engine could not finish, by nonce.
func (a *recoveryAPI) left() map[op.Nonce]job.Answer {
	left := make(map[op.Nonce]job.Answer)
	for _, ans := range a.RecoveryEngine.Unresolved() {
		left[ans.Nonce] = ans
	}
	return left
}

// recoveryItem returns the current state of an op. show is false if it has ended since the view saw it.
func (a *recoveryAPI) recoveryItem(ctx context.Context, it recoveryqueue.Item, left job.Answer) (item RecoveryItem, show bool, err error) {
	if it.Corrupt != "" || it.Nonce == "" {
		return corruptItem(it, it.Corrupt), true, nil
	}

	o, err := journal.LoadOp(ctx, a.Ledger, a.Ledger.LedgerID(), it.Nonce)
	switch why := route.CorruptionObstacle(err); {
	case why.Exists():
		return corruptItem(it, why.String()), true, nil
	case err != nil:
		return RecoveryItem{}, false, err
	case !o.State.InFlight():
		return RecoveryItem{}, false, nil
	}

	newest := o.Tail.Next - 1
	item = RecoveryItem{
		Nonce: string(o.Nonce), OpID: o.OpID, Class: string(o.Started.Class), Target: TargetOf(o.Started.Target),
		Name:    o.Started.Facts.Name,
		Attempt: o.Attempt, Revision: &newest, State: stateName(o.State), Since: o.Since.UTC(),
		WaitsFor: waitsFor(&o), Look: whatToCheck(&o),
	}
	if o.Running != nil {
		item.UPID = o.Running.UPID
	}

	if left.OpID == o.OpID && left.State == o.State && left.Outcome == job.Indeterminate {
		item.Indeterminate, item.Detail = true, left.Detail
		item.WaitsFor = "evidence from the host, which recovery keeps checking for; or a signed resolution"
	}

	item.Advice = a.RecoveryEngine.Advise(&o)
	if item.Advice != nil {
		item.Detail = cmp.Or(item.Advice.Evidence, item.Detail)
		item.NextCheck = item.Advice.NextCheck.UTC()
	}

	if takesAnswer := item.Advice != nil && len(item.Advice.Possible()) > 0; takesAnswer || item.Indeterminate {
		if item.Resolutions, err = a.signedResolutions(ctx, &o); err != nil {
			return RecoveryItem{}, false, err
		}
	}
	return item, true, nil
}

// corruptItem returns what the view knows about an op with a corrupt stream.
func corruptItem(it recoveryqueue.Item, why string) RecoveryItem {
	return RecoveryItem{
		Nonce: string(it.Nonce), OpID: it.OpID, Class: string(it.Class), Target: TargetOf(it.Target), Attempt: it.Attempt,
		State: stateName(it.State), Since: it.Since.UTC(), UPID: it.UPID, Corrupt: why,
		Advice:   job.Advise(&op.Op{Nonce: it.Nonce}, job.Doubt{Cause: job.CauseCorrupt}),
		WaitsFor: "an operator: the op won't run, and no resolution can be recorded",
		Look:     []string{"the ledger: compare its stream with a backup or another replica"},
	}
}

// waitsFor returns what an op is waiting for while the engine is still working on it.
func waitsFor(o *op.Op) string {
	switch {
	case o.State == op.StateStarted:
		return "its turn; nothing was sent to the host yet"
	case o.State == op.StateLaunching:
		return "the host's response, or for its task to be found"
	case o.Running.UPID == "":
		return "verification of its effect; the host carried it out immediately"
	}
	return "the end of its task"
}

// whatToCheck returns what people should check before they settle an attempt.
func whatToCheck(o *op.Op) []string {
	if o.State == op.StateStarted {
		return []string{"nothing: nothing was sent to the host"}
	}

	l := o.Launching
	var steps []string
	if o.State == op.StateTaskRunning && o.Running.UPID != "" {
		steps = append(steps, fmt.Sprintf(
			"on node %s, the task %s: has it ended, how, and what does its log say was removed?",
			l.Node, o.Running.UPID,
		))
	} else {
		steps = append(steps, fmt.Sprintf("on node %s, the list of tasks from %s on: did %s start one, for %s %s?",
			l.Node, l.At.UTC().Format(time.RFC3339), l.Credential, l.Request.Method, l.Request.Path))
	}

	steps = append(steps, fmt.Sprintf(
		"%s: is it still there, untouched, and the one that the call was for (%s)?", l.Target, identity(l.Observed),
	))
	if len(l.Observed.Volumes) > 0 {
		steps = append(steps, "its volumes: does each still exist? "+strings.Join(l.Observed.Volumes, ", "))
	}

	if o.State == op.StateLaunching {
		steps = append(steps, fmt.Sprintf(
			"whether the call may still be pending on node %s: until you can rule that out, the effect is unknown",
			l.Node,
		))
		if o.Started.Intent.About().Requests[l.Target.Kind()].Protection != class.Ignored {
			steps = append(
				steps,
				"its protection: recovery sets it (protection=1), so that a late call does nothing. "+
					"Leave it on until the op is settled",
			)
		}
	}
	return steps
}

// identity lists the attributes that identify a target.
func identity(seen op.Observed) string {
	switch {
	case seen.Pool != nil:
		return "on " + strings.Join(seen.Pool.Members, ", ")
	case seen.Disk != nil:
		return fmt.Sprintf("serial number or WWN %s, %d bytes", cmp.Or(seen.Disk.Serial, seen.Disk.WWN), seen.Disk.Size)
	case seen.Volume != nil && op.OnBackupServer(seen.Volume.ID):
		return "made at " + time.Unix(seen.Volume.CTime, 0).UTC().Format(time.RFC3339)
	case seen.Volume != nil:
		return fmt.Sprintf("%d bytes", seen.Volume.Size)
	}

	var parts []string
	for _, p := range []struct{ name, value string }{
		{"name", seen.Name},
		{"SMBIOS UUID", seen.SMBIOSUUID},
		{"generation id", seen.VMGenID},
		{"uid", seen.UID},
		{"config digest", seen.Digest},
	} {
		if p.value != "" {
			parts = append(parts, p.name+" "+p.value)
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no identity was recorded")
}

// A RecoveryEngine settles the ops that it couldn't finish.
type RecoveryEngine interface {
	job.Adviser
	Resolve(ctx context.Context, raw []byte, caller string) job.Answer
	Void(ctx context.Context, n op.Nonce, no op.No) job.Answer
	Unresolved() []job.Answer
	Waiting() map[op.Nonce]string
	Ready() <-chan struct{}
	Suspended() error
}

// A RecoveryQueue lists the ops in flight. *recoveryqueue.Queue implements it.
type RecoveryQueue interface {
	List(ctx context.Context) ([]recoveryqueue.Item, error)
	// LeftProtected lists ops whose guests stay protected.
	LeftProtected(ctx context.Context) ([]recoveryqueue.Item, error)
}

// Settlements stores resolutions until enough people have signed them. *settlement.Book implements it. Any error other than a
// *settlement.RefusedError is internal.
type Settlements interface {
	Sign(ctx context.Context, caller string, n op.Nonce, envelope []byte) (settlement.Resolution, error)
	Open(ctx context.Context, n op.Nonce) ([]settlement.Resolution, error)
}

type recoveryAPI struct {
	*route.Routes
	RecoveryEngine

	queue       RecoveryQueue
	orders      Orders                                                // may be nil
	view        *projections.Runner                                   // of the queue; may be nil
	settlements Settlements                                           // may be nil
	readGuest   func(context.Context, op.Target) (op.Observed, error) // may be nil
	unprotected *sync.Map                                             // the ids of the ops for which isUnprotected was true
}

// A RecoveryReader reads the recovery queue.
type RecoveryReader func(context.Context) (Recovery, error)

// RegisterRecovery adds the routes of the recovery queue, and returns two readers of the queue. The second never calls the
// host: it relies on what the host has last told the first, or a route.
func RegisterRecovery(routes *route.Routes, engine RecoveryEngine, queue RecoveryQueue, settlements Settlements,
	cfg Config,
) (live, withoutHost RecoveryReader) {
	a := &recoveryAPI{
		Routes: routes, RecoveryEngine: engine, queue: queue, settlements: settlements, readGuest: cfg.ReadGuest, unprotected: new(sync.Map),
		orders: cfg.Orders,
		view:   cfg.QueueView,
	}
	a.registerRecovery()
	a.registerSettle()
	if settlements != nil {
		a.registerSign()
	}
	offline := *a
	offline.readGuest = nil
	return a.listRecovery, offline.listRecovery
}
