package orderview

import (
	"context"
	"iter"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
)

// maxRecentBytes limits the events that a pastLedger keeps in memory.
const maxRecentBytes = 64 << 10

// A pastLedger has the streams of a ledger as they were at the event that is being applied.
type pastLedger struct {
	journal.Ledger

	end eventstore.Position
	// recent has whole streams that have begun lately. Most ops end within moments, so a build needn't read them a second time.
	recent      map[eventstore.StreamID][]eventstore.Recorded
	recentBytes int
}

// advanceTo must be called for each event that passes the view's filter. After a failure or a rebuild, events come again.
func (l *pastLedger) advanceTo(e eventstore.Recorded) {
	if l.recent == nil || e.Position <= l.end || l.recentBytes > maxRecentBytes {
		l.recent, l.recentBytes = make(map[eventstore.StreamID][]eventstore.Recorded), 0
	}
	l.end = e.Position
	if earlier := l.recent[e.Stream]; e.Revision == eventstore.Revision(len(earlier)) {
		l.recent[e.Stream] = append(earlier, e)
		l.recentBytes += len(e.Data) + len(e.Metadata)
	}
}

func (l *pastLedger) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		if whole, ok := l.recent[stream]; ok {
			for _, e := range whole {
				if e.Revision >= from && !yield(e, nil) {
					break
				}
			}
			return
		}
		for e, err := range l.Ledger.ReadStream(ctx, stream, from) {
			if e.Position > l.end && e.Revision == 0 {
				yield(eventstore.Recorded{}, eventstore.ErrStreamNotFound)
			}
			if e.Position > l.end || !yield(e, err) {
				return
			}
		}
	}
}
