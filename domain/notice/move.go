package notice

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Continue lets each recipient continue in another store, where events have other positions. The
// target has the source's events up to its closure. Continue records the target's positions in
// the source, from where they are copied, so it can be repeated.
func Continue(ctx context.Context, source, target eventstore.Store, clock journal.Clock) error {
	closed, err := source.Head(ctx, op.StoreStream)
	if err != nil {
		return err
	}

	type checkpoint struct {
		handled Handled
		last    eventstore.Recorded // the last event that the recipient has got; none if it has no stream
	}
	checkpoints := make(map[eventstore.StreamID]*checkpoint)
	for e, err := range source.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{StreamPrefix}}) {
		if err != nil {
			return err
		}
		p := new(checkpoint)
		if op.Unmarshal(e.Data, &p.handled) == nil && p.handled.After != nil && e.Position < closed.Position {
			checkpoints[e.Stream] = p
		} else {
			delete(checkpoints, e.Stream) // unreadable, at the beginning, or done before
		}
	}
	if len(checkpoints) == 0 {
		return nil
	}

	for e, err := range source.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			return err
		}
		for _, p := range checkpoints {
			if uint64(e.Position) <= *p.handled.After && e.Stream != op.StoreStream {
				p.last = eventstore.Recorded{Stream: e.Stream, Revision: e.Revision}
			}
		}
	}

	for _, stream := range slices.Sorted(maps.Keys(checkpoints)) {
		p, after := checkpoints[stream], eventstore.Cursor{}
		if p.last.Stream != "" {
			for e, err := range target.ReadStream(ctx, p.last.Stream, p.last.Revision) {
				if err != nil {
					return err
				}
				after = eventstore.After(e.Position)
				break
			}
		}

		j := journal.New(source, clock, progressOf(p.handled.Recipient))
		if err := saveProgress(ctx, j, clock, after, Handled{Recipient: p.handled.Recipient}); err != nil {
			return err
		}
	}
	return nil
}

// SkipToEnd lets each recipient continue at the end of a copy whose source is lost. Without [Continue], the recipients' positions
// are still the source's, and may lie beyond all future events.
func SkipToEnd(ctx context.Context, store eventstore.Store, clock journal.Clock) error {
	var end eventstore.Cursor
	recipients := make(map[string]bool)
	for e, err := range store.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			return err
		}

		end = eventstore.After(e.Position)
		var handled Handled
		if strings.HasPrefix(string(e.Stream), StreamPrefix) && op.Unmarshal(e.Data, &handled) == nil {
			recipients[handled.Recipient] = true
		}
	}

	for _, name := range slices.Sorted(maps.Keys(recipients)) {
		j := journal.New(store, clock, progressOf(name))
		if err := saveProgress(ctx, j, clock, end, Handled{Recipient: name}); err != nil {
			return err
		}
	}
	return nil
}
