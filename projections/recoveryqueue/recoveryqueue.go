// Package recoveryqueue lists unfinished ops: those in flight, those with a fence that still stands,
// those that a late no has yet to void, and those with a corrupt stream.
//
// It lags behind the ledger, so it may miss the newest ops and still list ones that have
// just ended. Code that acts on an op reads the op's own stream.
package recoveryqueue

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// An Item is an unfinished op.
type Item struct {
	// Stream is the op's; Nonce is empty if the stream's name holds none.
	Stream eventstore.StreamID
	Nonce  op.Nonce

	// State is started, launching or task-running, or failed with effect none while a fence
	// stands or a void is due. If Corrupt is set, it is the last state that could be decoded.
	State   op.State
	OpID    string
	Attempt int
	// Since is when the op entered its state; if no event could be decoded, when the store
	// recorded the first.
	Since  time.Time
	Class  op.Class
	Target op.Target
	// Why explains in a sentence what the op waits for.
	Why string
	// Node and UPID are of the request and of the host's task, once known.
	Node string
	UPID string
	// LeftToPeople explains why the guest of an op that failed without an effect is still
	// protected, and what to do.
	LeftToPeople string
	// LastFailure is how the previous attempt ended, if there was one.
	LastFailure *Failure
	// Corrupt is why writ can't have written the stream; empty if it can.
	Corrupt string
}

// A Failure is how an attempt ended.
type Failure struct {
	Attempt  int            `json:"attempt"`
	Kind     op.FailureKind `json:"kind"`
	Message  string         `json:"message"`
	Evidence *op.Evidence   `json:"evidence,omitempty"`
	At       time.Time      `json:"at"`
}

// Queue reads the view, and is the projection that builds it. The zero value is only the
// projection. List may be called concurrently with everything.
type Queue struct{ view projections.ViewReader }

// New returns the queue in a view.
func New(view projections.ViewReader) *Queue { return &Queue{view: view} }

// Rows have one of three prefixes: listed ops, ops that failed without an effect and may be
// attempted again, and those of them whose guest was left protected. Ops that have ended
// for good have no row.
const (
	listed = "listed/"
	clean  = "clean/"
	left   = "left/"
)

type row struct {
	projections.Track

	Class       op.Class  `json:"class,omitempty"`
	Target      op.Target `json:"target,omitzero"`
	Node        string    `json:"node,omitempty"`
	UPID        string    `json:"upid,omitempty"`
	LastFailure *Failure  `json:"last_failure,omitempty"`
	// Fenced means that the attempt's fence was raised completely and isn't released yet.
	Fenced bool `json:"fenced,omitzero"`
	// LeftToPeople is why the fence's protection was not lifted.
	LeftToPeople string `json:"left_to_people,omitempty"`
	// Declined means that the op has a late no, so it must be voided if it fails without an effect.
	Declined bool `json:"declined,omitzero"`
	// Noticed is when the store recorded the event that is illegal or can't be decoded.
	Noticed time.Time `json:"noticed,omitzero"`
}

// List returns all items, oldest first.
func (q *Queue) List(ctx context.Context) ([]Item, error) { return q.list(ctx, listed) }

// LeftProtected returns the ops that ended without an effect and whose guests writ has left
// protected, oldest first, until they are attempted again.
func (q *Queue) LeftProtected(ctx context.Context) ([]Item, error) { return q.list(ctx, left) }

func (q *Queue) list(ctx context.Context, prefix string) ([]Item, error) {
	var items []Item
	err := projections.EachRow(ctx, q.view, prefix, func(key string, r row) {
		items = append(items, r.item(eventstore.StreamID(op.StreamPrefix+key)))
	})
	if err != nil {
		return nil, fmt.Errorf("list the recovery queue: %w", err)
	}

	slices.SortFunc(items, func(a, b Item) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Stream, b.Stream))
	})
	return items, nil
}

func (r row) item(stream eventstore.StreamID) Item {
	nonce, _ := op.NonceOfStream(string(stream))
	since := r.At
	if since.IsZero() {
		since = r.Noticed
	}

	return Item{
		Stream: stream, Nonce: nonce, State: r.State, OpID: r.OpID, Attempt: r.Attempt, Since: since,
		Class: r.Class, Target: r.Target, Why: r.why(), Node: r.Node, UPID: r.UPID,
		LeftToPeople: r.LeftToPeople, LastFailure: r.LastFailure, Corrupt: r.Corrupt,
	}
}

func (r row) why() string {
	switch {
	case r.Corrupt != "":
		return "its stream is corrupt; an operator must check the ledger"
	case r.State == op.StateStarted:
		return "claimed; nothing was sent to the host yet"
	case r.State == op.StateLaunching:
		return "announced; the request may be in transit, and no task is recorded yet"
	case r.State == op.StateTaskRunning && r.UPID == "":
		return "the host carried it out immediately; the effect is not verified yet"
	case r.State == op.StateTaskRunning:
		return "the host's task has started; its end is not recorded yet"
	case r.fenceStands():
		return "ended without an effect; the fence against its request is not released yet"
	case r.awaitsVoid():
		return "ended without an effect after it was declined; its void is not recorded yet"
	}
	return ""
}

// Name implements [projections.Projection].
func (q *Queue) Name() string { return "recoveryqueue" }

// Format implements [projections.Projection].
func (q *Queue) Format() int { return 3 }

// Filter implements [projections.Projection].
func (q *Queue) Filter() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, op.LateNoPrefix}}
}

// Apply implements [projections.Projection].
func (q *Queue) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	if key, isLateNo := strings.CutPrefix(string(e.Stream), op.LateNoPrefix); isLateNo {
		return markDeclined(ctx, view, key)
	}

	key := projections.Key(e.Stream)
	r, oldKey, err := find(ctx, view, key)
	if err != nil || r.Corrupt != "" {
		return err
	}

	var event op.Event
	r.Track, event = r.Follow(e)
	if event == nil {
		r.Noticed = e.RecordedAt // it is corrupt
	} else {
		r.learn(event)
	}
	return r.store(view, key, oldKey)
}

func markDeclined(ctx context.Context, view *projections.Changes, key string) error {
	r, oldKey, err := find(ctx, view, key)
	if err != nil || oldKey == "" { // without a row, the op has ended for good
		return err
	}

	r.Declined = true
	return r.store(view, key, oldKey)
}

// store moves the row to the prefix that fits its state.
func (r *row) store(view *projections.Changes, key, oldKey string) error {
	newKey := ""
	switch {
	case r.Corrupt != "" || r.State.InFlight() || r.fenceStands() || r.awaitsVoid():
		newKey = listed + key
	case r.State == op.StateFailedClean && r.LeftToPeople != "":
		newKey = left + key
	case r.State == op.StateFailedClean:
		newKey = clean + key
	}

	if oldKey != "" && oldKey != newKey {
		view.Delete(oldKey)
	}
	if newKey == "" {
		return nil // it has ended for good
	}

	data, err := op.Marshal(r)
	if err != nil {
		return err
	}
	view.Set(newKey, data)
	return nil
}

// learn updates the row by an event.
func (r *row) learn(e op.Event) {
	switch e := e.(type) {
	case *op.Started:
		r.Class = e.Class
		r.Target = e.Target
		r.Node = ""
		r.UPID = ""
		r.Fenced = false
		r.LeftToPeople = ""
	case *op.Launching:
		r.Node = e.Node
	case *op.TaskRunning:
		r.UPID = e.UPID
	case *op.Fenced:
		r.Fenced = !e.VoidAt.IsZero()
	case *op.FenceReleased:
		r.Fenced = false
		if !e.Lifted {
			r.LeftToPeople = e.Reason
		}
	case *op.Failed:
		r.LastFailure = &Failure{Attempt: e.Attempt, Kind: e.Kind, Message: e.Message, Evidence: e.Evidence, At: e.At}
	}
}

func (r *row) fenceStands() bool { return r.State == op.StateFailedClean && r.Fenced }

func (r *row) awaitsVoid() bool { return r.State == op.StateFailedClean && r.Declined }

// find returns the row of an op and its key; zero if there is none.
func find(ctx context.Context, view *projections.Changes, key string) (r row, rowKey string, err error) {
	for _, prefix := range []string{listed, clean, left} {
		if r, err := projections.Row[row](ctx, view, prefix+key); err != nil || r.State != 0 {
			return r, prefix + key, err
		}
	}
	return row{}, "", nil
}
