package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

// An AlarmReader lists the same alarms as an audit, but verifies nothing. It reads each event once, so use it for one
// ledger only. The zero value is ready, and safe for concurrent use.
type AlarmReader struct {
	mu      sync.Mutex
	streams [2]alarmStream
}

// An alarmStream is what has been read of one stream.
type alarmStream struct {
	Highlights

	next eventstore.Revision
}

// Read returns the number of alarms on record, and the newest ones.
func (r *AlarmReader) Read(ctx context.Context, ledger eventstore.Reader) (Highlights, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := Highlights{Newest: []Item{}}
	for i, name := range []eventstore.StreamID{notice.AlarmStream, outside.Stream} {
		s := &r.streams[i]
		if err := s.catchUp(ctx, ledger, name); err != nil {
			return Highlights{}, fmt.Errorf("read the stream %s: %w", name, err)
		}
		all.Count += s.Count
		all.Newest = append(all.Newest, s.Newest...)
	}
	slices.SortStableFunc(all.Newest, func(x, y Item) int { return x.At.Compare(y.At) })
	all.Newest = all.Newest[max(0, len(all.Newest)-maxHighlights):]
	return all, nil
}

// catchUp reads the new events. It skips malformed ones, which an audit reports.
func (s *alarmStream) catchUp(ctx context.Context, ledger eventstore.Reader, name eventstore.StreamID) error {
	for e, err := range ledger.ReadStream(ctx, name, s.next) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil
		}
		if err != nil {
			return err
		}
		s.next = e.Revision + 1
		var raised notice.RaisedAlarm
		if e.Type == notice.TypeAlarm && op.Unmarshal(e.Data, &raised) == nil {
			s.add(raised.At, raised.Message)
		} else if event, err := outside.Decode(e.Type, e.Data); err == nil {
			s.addOutside(event)
		}
	}
	return nil
}

// addOutside adds an event about what was destroyed without an op, if it is an alarm.
func (h *Highlights) addOutside(event any) {
	if d, ok := event.(*outside.Destroyed); ok && !d.Expected {
		h.add(d.At, d.String())
	}
	if t, ok := event.(*outside.TasksRead); ok && len(t.Missed) > 0 {
		h.add(t.At, outside.Missed(t.Missed))
	}
}
