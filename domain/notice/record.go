package notice

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// StreamPrefix and a recipient's name make the name of the stream with its progress.
const StreamPrefix = "notices-"

// Types of the events of such a stream.
const (
	TypeSent    = "NoticeSent"
	TypeGivenUp = "NoticeGivenUp"
	TypeRead    = "NoticesRead"
)

// Handled is the data of these events: a notice was sent or given up, or many events without a
// notice were read.
type Handled struct {
	Recipient string `json:"recipient"`
	// ID and Kind are the notice's; empty in NoticesRead.
	ID   string `json:"id,omitempty"`
	Kind Kind   `json:"kind,omitempty"`
	// Why the notice was given up.
	Why string `json:"why,omitempty"`
	// After is the position in the ledger up to which the recipient has got every notice; nil:
	// the beginning.
	After *uint64   `json:"after,omitempty"`
	At    time.Time `json:"at"`
}

// Type implements journal.Event.
func (h Handled) Type() string {
	switch {
	case h.ID == "":
		return TypeRead
	case h.Why != "":
		return TypeGivenUp
	}
	return TypeSent
}

// progress is a recipient's stream, folded.
type progress struct {
	newest *Handled        // nil: the recipient is new
	done   map[string]bool // ids of the newest notices that were sent or given up
	alarms alarmLog
	lost   *Handled // the newest notice, if it was given up
}

// note remembers what has become of a notice.
func (p *progress) note(h *Handled) {
	if h.ID == "" {
		return
	}
	p.lost = nil
	if h.Why != "" {
		p.lost = h
	}
	p.alarms.note(h)
}

func progressOf(recipient string) journal.Stream[progress] {
	return journal.Stream[progress]{
		Name: StreamPrefix + recipient, Correlation: recipient, Newest: remembered,
		Empty: progress{done: make(map[string]bool), alarms: make(alarmLog)},
		Fold: func(p progress, rec op.Record) (progress, error) {
			p.newest = new(Handled)
			err := op.Unmarshal(rec.Data, p.newest)
			p.done[plainID(p.newest.ID)] = true // older versions recorded ids with an ellipsis
			p.note(p.newest)
			return p, err
		},
		Check: func(progress, op.Record) error { return nil },
	}
}

// ledgerProgress records a collector's position in the ledger.
type ledgerProgress struct {
	clock   journal.Clock
	to      string
	journal journal.Updater[progress]
}

// InLedger records how far a collector is in the ledger whose events it gets.
func InLedger(store eventstore.Store, clock journal.Clock, collector string) Progress {
	return ledgerProgress{clock, collector, journal.New(store, clock, progressOf(collector))}
}

func (l ledgerProgress) Load(ctx context.Context) (after eventstore.Cursor, found bool, err error) {
	p, err := l.journal.Read(ctx)
	if err == nil && p.newest != nil && p.newest.After != nil {
		after = eventstore.After(eventstore.Position(*p.newest.After))
	}
	return after, p.newest != nil, err
}

func (l ledgerProgress) Save(ctx context.Context, after eventstore.Cursor) error {
	return saveProgress(ctx, l.journal, l.clock, after, Handled{Recipient: l.to})
}
