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
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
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
	// Since is the time of the op's newest event; if no event could be decoded, when the store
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
	// Obstacle is the leader's newest advice on record; nil until the attempt first needs people.
	Obstacle *journal.ObstacleFound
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
		LeftToPeople: r.LeftToPeople, LastFailure: r.LastFailure, Obstacle: r.Obstacle, Corrupt: r.Corrupt,
	}
}

func (r row) why() string {
	switch {
	case r.Corrupt != "":
		return "its stream is corrupt; an operator must check the ledger"
	case r.State == op.StateStarted:
		return "claimed; nothing was sent to the host yet"
	case r.State == op.StateLaunching:
		return "announced; the call may be in transit, and no task is recorded yet"
	case r.State == op.StateTaskRunning && r.UPID == "":
		return "the host carried it out immediately; the effect is not verified yet"
	case r.State == op.StateTaskRunning:
		return "the host's task has started; its end is not recorded yet"
	case r.fenceStands():
		return "ended without an effect; the guard against its call is not released yet"
	case r.awaitsVoid():
		return "ended without an effect after it was declined; its void is not recorded yet"
	}
	return ""
}
