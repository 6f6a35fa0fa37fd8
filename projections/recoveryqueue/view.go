package recoveryqueue

import (
	"context"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// Filter selects the events of ops, their obstacles, and their late noes: the voids that came after an attempt was announced.
func (q *Queue) Filter() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, op.LateNoPrefix, journal.ObstaclePrefix}}
}

// Apply updates the row of the event's op, and lists the op for as long as it is unfinished.
func (q *Queue) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	if key, isLateNo := strings.CutPrefix(string(e.Stream), op.LateNoPrefix); isLateNo {
		return markDeclined(ctx, view, key)
	}
	if key, isObstacle := strings.CutPrefix(string(e.Stream), journal.ObstaclePrefix); isObstacle {
		return noteObstacle(ctx, view, key, e)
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

// noteObstacle keeps the leader's advice about an attempt. Recovery needs this view, so an event that can't be read is skipped.
func noteObstacle(ctx context.Context, view *projections.Changes, key string, e projections.Event) error {
	found, unreadable := op.DecodeAs(e.Type, e.Data, new(journal.ObstacleFound))
	if usable := unreadable == nil && found.IsAboutOp(); !usable {
		return nil
	}

	r, oldKey, err := find(ctx, view, key)
	if err != nil || !r.State.InFlight() || r.Attempt != found.Attempt { // the attempt has ended since the leader read it
		return err
	}

	r.Obstacle = found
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
		r.Obstacle = nil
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
	// Obstacle is the leader's newest advice on record about the attempt in flight.
	Obstacle *journal.ObstacleFound `json:"obstacle,omitempty"`
	// Noticed is when the store recorded the event that is illegal or can't be decoded.
	Noticed time.Time `json:"noticed,omitzero"`
}

// Name implements [projections.Projection].
func (q *Queue) Name() string { return "recoveryqueue" }

// Format implements [projections.Projection].
func (q *Queue) Format() int { return 3 }
