package status_test

import (
	"context"
	"iter"
	"log/slog"
	"testing"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/viewtest"
)

// launch claims a destroy, announces it, and records its task.
func launch(s *viewtest.Story) eventstore.Recorded {
	s.Started()
	s.Launching()
	return s.Running("UPID:x")
}

func TestFailedRemovals(t *testing.T) {
	failed := func(kind op.FailureKind, effect op.Effect) func(*viewtest.Story) {
		return func(s *viewtest.Story) {
			launch(s)
			s.Failed(kind, effect)
		}
	}
	// Older versions called this untouched, so the same writ could run again.
	untouched := func(s *viewtest.Story) {
		launch(s)
		s.Append(&op.Failed{
			Header: s.Header(), Kind: op.KindTaskFailed, Effect: op.EffectNone, Message: "untouched",
			LogTail: []string{`  Logical volume "snap_vm-105-disk-0_before" successfully removed.`},
		})
	}
	for name, c := range map[string]struct {
		life func(*viewtest.Story)
		want int
	}{
		"partial":                  {failed(op.KindTaskFailed, op.EffectPartial), 1},
		"proven to have no effect": {failed(op.KindTaskFailed, op.EffectNone), 0},
		"settled after a task":     {failed(op.KindResolved, op.EffectNone), 1},
		"settled without a task":   {func(s *viewtest.Story) { s.Started(); s.Launching(); s.Failed(op.KindResolved, op.EffectNone) }, 0},
		"undecided":                {func(s *viewtest.Story) { launch(s) }, 1},
		"never launched":           {func(s *viewtest.Story) { s.Started(); s.Failed(op.KindPrecondition, op.EffectNone) }, 0},
		"succeeded":                {func(s *viewtest.Story) { launch(s); s.Succeeded() }, 0},
		"recorded as untouched":    {untouched, 1},
		"hidden by a later attempt": {func(s *viewtest.Story) {
			untouched(s)
			failed(op.KindTaskFailed, op.EffectNone)(s)
			s.Voided()
		}, 1},
		"with a damaged end": {func(s *viewtest.Story) { launch(s); s.Write(op.TypeFailed, []byte("{")) }, 1},
		"of another guest":   {func(s *viewtest.Story) { launch(s.On(1050)) }, 0},
		"of another class":   {func(s *viewtest.Story) { launch(s.Of(op.GuestStop)) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			c.life(s.story(1))
			s.reach(s.story(2).Voided())
			if got, err := s.ops.FailedRemovals(t.Context(), s.store, 105); err != nil || len(got) != c.want {
				t.Errorf("got %+v, %v; want %d", got, err, c.want)
			}
		})
	}
}

// A countingLedger counts the streams that are read.
type countingLedger struct {
	eventstore.Reader

	streams int
}

func (l *countingLedger) ReadStream(
	ctx context.Context, id eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	l.streams++
	return l.Reader.ReadStream(ctx, id, from)
}

func TestFailedRemovalsIgnoreEarlierGuestsOfTheVMID(t *testing.T) {
	s := newSite(t)
	for n := range uint64(50) {
		story := s.story(n + 2)
		launch(story)
		story.Succeeded()
	}
	s.reach(launch(s.story(1)))
	counted := &countingLedger{Reader: s.store}
	if got, err := s.ops.FailedRemovals(t.Context(), counted, 105); err != nil || len(got) != 1 || counted.streams != 1 {
		t.Errorf("got %+v, %v after %d streams; want one failure from one stream", got, err, counted.streams)
	}
}

// BenchmarkFailedRemovals asks about a VMID that 100,000 destroys have had. One in a thousand has failed.
func BenchmarkFailedRemovals(b *testing.B) {
	views, err := pebbleviews.Open(b.TempDir(), pebbleviews.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = views.Close() })
	data, err := views.View("status") // a view in memory sorts all keys for each scan
	if err != nil {
		b.Fatal(err)
	}
	s := open(b, storetest.NewMemory(ledger), data)
	var last eventstore.Recorded
	for n := range uint64(100_000) {
		story := s.story(n + 1)
		launch(story)
		if n%1000 == 0 {
			last = story.Failed(op.KindTaskFailed, op.EffectPartial)
		} else {
			last = story.Succeeded()
		}
	}
	s.reach(last)
	for b.Loop() {
		if got, err := s.ops.FailedRemovals(b.Context(), s.store, 105); err != nil || len(got) != 100 {
			b.Fatalf("got %d failures, %v; want 100", len(got), err)
		}
	}
}
