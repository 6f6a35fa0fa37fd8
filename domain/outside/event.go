package outside

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Stream is the name of the stream of all events.
const Stream = "outside"

// Types of the events.
const (
	TypeDestroyed = "DestroyedOutside"
	TypeTasksRead = "TasksRead"
)

// Header is common to all events.
type Header struct {
	Agent    string    `json:"agent"`
	Instance string    `json:"instance"`
	Epoch    uint64    `json:"epoch"`
	At       time.Time `json:"at"` // UTC
}

// Destroyed says that something was destroyed without an op.
type Destroyed struct {
	Header

	Target op.Target `json:"target"`
	Name   string    `json:"name,omitempty"` // of a guest, if known
	// User is the host's user or API token; empty if unknown.
	User string `json:"user,omitempty"`
	// UPID is the host's task. It is empty if a guest is missing and no task shows why.
	UPID string `json:"upid,omitempty"`
	// Time is when the task ended, by its node's clock. Without a task, it is when the guest was last listed.
	Time time.Time `json:"time"`
	// Replaced means that a backup was restored over the guest.
	Replaced bool `json:"replaced,omitzero"`
	// Failed is how the task ended unless it succeeded. Then only a part may be gone.
	Failed string `json:"failed,omitempty"`
	// Expected means that the configuration names the user, that setup has removed its own guest, or
	// [Destroyed.IsLostAttempt]. So there is no alarm.
	Expected bool `json:"expected,omitzero"`
}

// Type implements journal.Event.
func (*Destroyed) Type() string { return TypeDestroyed }

// ByLostAttempt names the actor of an event for which [Destroyed.IsLostAttempt] holds.
const ByLostAttempt = "by an attempt that this ledger has lost"

// IsLostAttempt reports whether writ itself started the task, after the backup from which its ledger was restored. That is no bypass.
func (e *Destroyed) IsLostAttempt() bool { return e.Expected && op.TokenPrefixIn(e.User) != "" }

// String describes the event for people.
func (e *Destroyed) String() string {
	what := e.Target.String()
	if g := e.Target.Guest; g != nil && e.Name != "" {
		what = fmt.Sprintf("%s (%s %d, node %s)", e.Name, g.Type, g.VMID, e.Target.Node)
	}
	at := e.Time.UTC().Format(time.RFC3339)
	switch {
	case e.UPID == "":
		return fmt.Sprintf("%s is missing, and no task shows who destroyed or moved it. It was last there at %s", what, at)
	case e.IsLostAttempt() && e.Failed != "":
		return fmt.Sprintf("%s may be partly destroyed %s, which failed at %s: %s", what, ByLostAttempt, at, e.Failed)
	case e.IsLostAttempt() && e.Replaced:
		return fmt.Sprintf("%s was overwritten with a backup %s, at %s", what, ByLostAttempt, at)
	case e.IsLostAttempt():
		return fmt.Sprintf("%s was destroyed %s, at %s", what, ByLostAttempt, at)
	case e.Failed != "":
		return fmt.Sprintf("%s tried to destroy %s outside writ, until %s. A part may be gone: %s", e.User, what, at, e.Failed)
	case e.Replaced:
		return fmt.Sprintf("%s was replaced by a backup outside writ, by %s at %s", what, e.User, at)
	}
	return fmt.Sprintf("%s was destroyed outside writ, by %s at %s", what, e.User, at)
}

// Outcome returns what is known about the target.
func (e *Destroyed) Outcome() change.Outcome {
	switch {
	case e.UPID == "":
		return change.Unknown
	case e.Failed != "":
		return change.Failed
	}
	return change.Done
}

// Matches reports whether a query selects the event, as if it were a change that passed the gateway.
func (e *Destroyed) Matches(q *change.Query) bool {
	c := change.Change{At: e.At, Outcome: e.Outcome(), Result: change.Result{Task: e.UPID}}
	c.User, c.Token, _ = strings.Cut(e.User, "!")
	c.Name = e.String()
	return matches(q, e.Target, c)
}

// matches reports whether a query selects a change of a target.
func matches(q *change.Query, t op.Target, c change.Change) bool {
	c.Path = "/nodes/" + t.Node + "/" + t.Volume
	if g := t.Guest; g != nil {
		c.Path = fmt.Sprintf("/nodes/%s/%s/%d", t.Node, g.Type, g.VMID)
	} else if q.VMID != 0 && t.Owner() == q.VMID { // a disk or backup counts as its guest's, as in the guest's story
		anyGuest := *q
		anyGuest.VMID = 0
		return anyGuest.Matches(&c) && !change.NamesOtherType(t.Volume, q.Type)
	}
	return q.Matches(&c)
}

// TasksRead records how far the task lists were read. It isn't recorded for each look, or an idle service would fill the
// ledger.
type TasksRead struct {
	Header

	// Nodes has the newest task of each node that was read.
	Nodes map[string]Mark `json:"nodes"`
	// Guests has the VMIDs of all guests at that time, by node and type.
	Guests map[string]map[op.GuestType][]int `json:"guests,omitempty"`
	// Missed are periods whose tasks the host had forgotten before they were read.
	Missed []Gap `json:"missed,omitempty"`
}

// Type implements journal.Event.
func (*TasksRead) Type() string { return TypeTasksRead }

// A Gap is a period of which a node's task list shows nothing any more, by the node's clock.
type Gap struct {
	Node string    `json:"node"`
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

func (g Gap) String() string {
	return fmt.Sprintf("node %s from %s to %s", g.Node, g.From.UTC().Format(time.RFC3339), g.To.UTC().Format(time.RFC3339))
}

// A Mark is a task up to which a node's list was read.
type Mark struct {
	UPID  string    `json:"upid,omitempty"` // empty: the list had none
	Ended time.Time `json:"ended"`          // by the node's clock
}

// Decode parses an event strictly.
func Decode(typ string, data []byte) (journal.Event, error) {
	return op.DecodeAs[journal.Event](typ, data, new(Destroyed), new(TasksRead))
}

// A state is the stream, folded.
type state struct {
	read *TasksRead // the newest; nil: nothing was read yet
	// Since then:
	reported []string // tasks
	gone     []int    // VMIDs of destroyed guests
}

// newest is how many events a new leader reads to find the last TasksRead. maxReports come after it, and those of one look:
// a node lists about 1,400 tasks.
const newest = 4000

func stream(agent string) journal.Stream[state] {
	return journal.Stream[state]{
		Name: Stream, Correlation: agent, Newest: newest,
		Check: func(_ state, rec op.Record) error {
			_, err := Decode(rec.Type, rec.Data)
			return err
		},
		Fold: func(s state, rec op.Record) (state, error) {
			event, err := Decode(rec.Type, rec.Data)
			switch e := event.(type) {
			case *TasksRead:
				s = state{read: e}
			case *Destroyed:
				s.reported = append(s.reported, e.UPID)
				if g := e.Target.Guest; g != nil && !e.Replaced {
					s.gone = append(s.gone, g.VMID)
				}
			}
			return s, err
		},
	}
}

// RecordExpected records what one of writ's own commands has destroyed, so that the next watcher raises no alarm about its task.
func RecordExpected(ctx context.Context, store eventstore.Store, clock journal.Clock, e Destroyed) error {
	e.At, e.Expected = clock.Now().UTC(), true
	_, err := journal.New(store, clock, stream(e.Agent)).Update(ctx, func(state) (journal.Event, error) { return &e, nil })
	return err
}

// A Report is a Destroyed on record.
type Report struct {
	*Destroyed

	Revision eventstore.Revision
}

// A Page is part of the list of all reports, newest first.
type Page struct {
	Reports []Report
	// Next is the end of the next page; 0 after the last one. A page with a Next may be empty. All that follows was
	// recorded at Oldest or before.
	Next   eventstore.Revision
	Oldest time.Time
}

// maxRead limits how many events a page is made of.
const maxRead = 500

// List returns the reports before a revision, or the newest reports if the revision is 0.
func List(ctx context.Context, from eventstore.Reader, before eventstore.Revision) (p Page, err error) {
	if before == 0 {
		head, err := from.Head(ctx, Stream)
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return p, nil
		}
		if err != nil {
			return p, err
		}
		before = head.Revision + 1
	}

	p.Next = before - min(before, maxRead)
	for rec, err := range from.ReadStream(ctx, Stream, p.Next) {
		if err != nil {
			return Page{}, err
		}
		if rec.Revision >= before {
			break
		}

		if p.Oldest.IsZero() {
			p.Oldest = rec.RecordedAt
		}
		if rec.Type != TypeDestroyed {
			continue // a TasksRead can be long
		}
		event, err := Decode(rec.Type, rec.Data) // fails if it is of a newer version
		if e, ok := event.(*Destroyed); ok && err == nil {
			p.Reports = append(p.Reports, Report{Destroyed: e, Revision: rec.Revision})
		}
	}

	slices.Reverse(p.Reports)
	return p, nil
}
