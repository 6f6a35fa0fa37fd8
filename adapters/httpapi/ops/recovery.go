package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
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
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// This file shows the ops in flight, and takes what people decide about them.

// Recovery is the recovery queue: what is in flight, and what keeps it there.
type Recovery struct {
	AsOf     string `json:"as_of" doc:"How far the ledger was in the view that named the ops: ledger id, store and position. Empty at the beginning. How each op stands is from its own stream."`
	CaughtUp bool   `json:"caught_up" doc:"False while the view lags behind the ledger: ops may be missing."`
	Surveyed bool   `json:"surveyed" doc:"False until all that was in flight when the service started is taken up. Nothing is launched before."`
	Halted   string `json:"halted,omitempty" doc:"ALARM: why nothing is launched."`
	Remedy   string `json:"halted_remedy,omitempty" doc:"What to do about that, or that it ends by itself."`

	Ops []RecoveryItem `json:"ops" nullable:"false" doc:"The oldest first."`

	Outside []Destroyed `json:"destroyed_outside,omitempty" nullable:"false" doc:"What others destroyed without an order in the last seven days, the newest first."`

	Fenced []FencedGuest `json:"fenced" nullable:"false" doc:"Guests that are protected against a late request of an op that has ended without an effect. Until that is lifted the op does not run again."`
}

// outsideShown is how long things that were destroyed without an order are shown.
const outsideShown = 7 * 24 * time.Hour

// destroyedOutside returns what others destroyed lately.
func (a *recoveryAPI) destroyedOutside(ctx context.Context) (all []Destroyed, err error) {
	newest, err := outside.List(ctx, a.Ledger, 0)
	for _, r := range newest.Reports {
		if !r.Expected && a.Now().Sub(r.At) <= outsideShown {
			all = append(all, destroyedOf(r.Destroyed))
		}
	}
	return all, err
}

// A RecoveryItem is one op in flight, with all that is needed to settle it.
type RecoveryItem struct { //nolint:revive // the OpenAPI document has this name
	Nonce    string    `json:"nonce,omitempty" doc:"The nonce, whole; with it the op can be asked for and settled."`
	OpID     string    `json:"op_id,omitempty"`
	Class    string    `json:"class,omitempty"`
	Target   Target    `json:"target"`
	Name     string    `json:"name,omitempty" doc:"What the guest was called when the attempt began."`
	Attempt  int       `json:"attempt" doc:"The attempt that is in flight. A resolution names it."`
	Revision *uint64   `json:"revision,omitempty" doc:"That of the newest event of the op's stream. A resolution names it, and holds only as long as it is the newest. Left out if the stream is corrupt."`
	State    string    `json:"state,omitempty" enum:"absent,started,launching,task-running,succeeded,failed,voided" doc:"How the op stands on record; if corrupt is given, how it stood before."`
	Since    time.Time `json:"since" doc:"When it came into its state."`
	UPID     string    `json:"upid,omitempty" doc:"The host's task, if known."`

	Indeterminate bool         `json:"indeterminate" doc:"The evidence did not decide it when it was last asked for. Recovery asks again by itself; if the host can't tell any more, a person must settle it."`
	WaitsFor      string       `json:"waits_for" doc:"What it waits for."`
	Detail        string       `json:"detail,omitempty" doc:"What is known, and what is missing, as recovery found it last."`
	Look          []string     `json:"look" nullable:"false" doc:"What a person should look at before settling it."`
	Resolutions   []Resolution `json:"resolutions,omitempty" nullable:"false" doc:"Resolutions that people have signed, and that need more signatures. The newest first."`
	Corrupt       string       `json:"corrupt,omitempty" doc:"Why the stream can't be what writ wrote. Such an op is never run, and can't be settled."`
}

type recoveryOutput struct{ Body Recovery }

func (a *recoveryAPI) registerRecovery() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-recovery", Path: "/v1/recovery", Summary: "Show the recovery queue",
		Description: "Returns every operation in flight and what it is waiting for. If the outcome of one is unknown, it ends with evidence from the host " +
			"or with a signed resolution.",
	}, Recovery{}, "The queue.", nil, route.ScopeRead), a.listRecovery)
}

func (a *recoveryAPI) listRecovery(ctx context.Context, _ *struct{}) (*recoveryOutput, error) {
	// Asked before the list is read: the list is at least that far. And what
	// the engine had to leave before that is on record as in flight since.
	lag := a.QueueLag()
	left, waiting := a.left(), a.RecoveryEngine.Waiting()
	items, err := a.queue.List(ctx)
	if err != nil {
		return nil, a.Fault(ctx, "list the recovery queue", err)
	}
	out := &recoveryOutput{Body: Recovery{
		AsOf: a.AsOf(lag), CaughtUp: lag.CaughtUp, Surveyed: route.Ended(a.RecoveryEngine.Ready()), Ops: []RecoveryItem{},
	}}
	if err := a.RecoveryEngine.Suspended(); err != nil {
		out.Body.Halted, out.Body.Remedy = err.Error(), "Look into it, then start the service again."
		if passing := new(leader.TemporaryError); errors.As(err, &passing) {
			out.Body.Remedy = "It goes on automatically once this is over. If it does not end soon, writ doctor says what to do."
		}
	}
	// The view may not have those yet that the engine left just now.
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
			return nil, a.Fault(ctx, "read an op in flight", err)
		}
		if show {
			out.Body.Ops = append(out.Body.Ops, item)
		}
	}
	slices.SortStableFunc(out.Body.Ops, func(a, b RecoveryItem) int { return a.Since.Compare(b.Since) })
	if out.Body.Fenced, err = a.fences(ctx, items, waiting); err != nil {
		return nil, a.Fault(ctx, "list the guests that are protected", err)
	}
	if out.Body.Outside, err = a.destroyedOutside(ctx); err != nil {
		return nil, a.Fault(ctx, "list what was destroyed without an order", err)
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
	switch why := route.Corruption(err); {
	case why != "":
		return corruptItem(it, why), true, nil
	case err != nil:
		return RecoveryItem{}, false, err
	case !o.State.InFlight():
		return RecoveryItem{}, false, nil
	}
	newest := o.Tail.Next - 1
	item = RecoveryItem{
		Nonce: string(o.Nonce), OpID: o.OpID, Class: string(o.Started.Class), Target: TargetOf(o.Started.Target), Name: o.Started.Facts.Name,
		Attempt: o.Attempt, Revision: &newest, State: stateName(o.State), Since: o.Since.UTC(),
		WaitsFor: waitsFor(&o), Look: whatToCheck(&o),
	}
	if o.Running != nil {
		item.UPID = o.Running.UPID
	}
	if left.OpID == o.OpID && left.State == o.State && left.Outcome == job.Indeterminate {
		item.Indeterminate, item.Detail = true, left.Detail
		item.WaitsFor = "evidence that decides it, which recovery goes on asking for; or a signed resolution"
		if item.Resolutions, err = a.signedResolutions(ctx, &o); err != nil {
			return RecoveryItem{}, false, err
		}
	}
	return item, true, nil
}

// corruptItem shows what the view knows of an op whose stream can't be so.
func corruptItem(it recoveryqueue.Item, why string) RecoveryItem {
	return RecoveryItem{
		Nonce: string(it.Nonce), OpID: it.OpID, Class: string(it.Class), Target: TargetOf(it.Target), Attempt: it.Attempt,
		State: stateName(it.State), Since: it.Since.UTC(), UPID: it.UPID, Corrupt: why,
		WaitsFor: "a person: nothing is done with it, and no resolution can be put on record",
		Look:     []string{"the ledger: compare its stream with a backup or another replica"},
	}
}

// waitsFor says what an op waits for that the engine has not given up on.
func waitsFor(o *op.Op) string {
	switch {
	case o.State == op.StateStarted:
		return "its turn; nothing was sent to the host yet"
	case o.State == op.StateLaunching:
		return "the host's answer, or its task to be found"
	case o.Running.UPID == "":
		return "its effect to be verified; the host carried it out at once"
	}
	return "the end of its task"
}

// whatToCheck says what a person should look at before they vouch for what became of
// an attempt.
func whatToCheck(o *op.Op) []string {
	if o.State == op.StateStarted {
		return []string{"nothing: nothing was sent to the host, and it ends by itself"}
	}
	l := o.Launching
	var steps []string
	if o.State == op.StateTaskRunning && o.Running.UPID != "" {
		steps = append(steps, fmt.Sprintf("on node %s, the task %s: has it ended, how, and what does its log say was removed?", l.Node, o.Running.UPID))
	} else {
		steps = append(steps, fmt.Sprintf("on node %s, the list of tasks from %s on: did %s start one, for %s %s?",
			l.Node, l.At.UTC().Format(time.RFC3339), l.Credential, l.Request.Method, l.Request.Path))
	}
	steps = append(steps, fmt.Sprintf("%s: is it still there, untouched, and the one that was signed for (%s)?", l.Target, identity(l.Observed)))
	if len(l.Observed.Volumes) > 0 {
		steps = append(steps, "its volumes: does each still exist? "+strings.Join(l.Observed.Volumes, ", "))
	}
	if o.State == op.StateLaunching {
		steps = append(steps, fmt.Sprintf("whether the request can still be on its way inside of node %s: as long as it can, the effect is unknown", l.Node))
		if o.Started.Intent.About().Requests[l.Target.Kind()].Protection != class.Ignored {
			steps = append(steps, "its protection: recovery sets it (protection=1), so that a late request does nothing. Leave it on until the op is settled")
		}
	}
	return steps
}

// identity names what a guest is known by.
func identity(seen op.Observed) string {
	var parts []string
	for _, p := range []struct{ name, value string }{
		{"name", seen.Name}, {"SMBIOS UUID", seen.SMBIOSUUID}, {"generation id", seen.VMGenID}, {"config digest", seen.Digest},
	} {
		if p.value != "" {
			parts = append(parts, p.name+" "+p.value)
		}
	}
	if len(parts) == 0 {
		return "nothing is known of it"
	}
	return strings.Join(parts, ", ")
}

// An RecoveryEngine settles the ops that it could not bring to an end.
type RecoveryEngine interface {
	Resolve(ctx context.Context, raw []byte, caller string) job.Answer
	Void(ctx context.Context, n op.Nonce, by, reason string) job.Answer
	Unresolved() []job.Answer
	Waiting() map[op.Nonce]string
	Ready() <-chan struct{}
	Suspended() error
}

// A RecoveryQueue lists the ops in flight; a *recoveryqueue.Queue does.
type RecoveryQueue interface {
	List(ctx context.Context) ([]recoveryqueue.Item, error)
	// LeftProtected lists ops whose guests stay protected.
	LeftProtected(ctx context.Context) ([]recoveryqueue.Item, error)
}

// Settlements keep resolutions until enough people have signed them; a *settlement.Book does. Its errors are a
// *settlement.RefusedError; any other is the service's fault.
type Settlements interface {
	Sign(ctx context.Context, caller string, n op.Nonce, envelope []byte) (settlement.Resolution, error)
	Open(ctx context.Context, n op.Nonce) ([]settlement.Resolution, error)
}

type recoveryAPI struct {
	*route.Routes
	RecoveryEngine

	queue       RecoveryQueue
	settlements Settlements // may be nil
}

// RegisterRecovery adds the operations.
func RegisterRecovery(routes *route.Routes, engine RecoveryEngine, queue RecoveryQueue, settlements Settlements) {
	a := &recoveryAPI{Routes: routes, RecoveryEngine: engine, queue: queue, settlements: settlements}
	a.registerRecovery()
	a.registerSettle()
	if settlements != nil {
		a.registerSign()
	}
}
