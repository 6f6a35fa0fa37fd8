package pastapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections/audit"
)

// A Moment is one position in a ledger, and the time for which answers are computed.
type Moment struct {
	Position eventstore.Position `json:"position"`
	Time     time.Time           `json:"time"`
	// Unit is the precision with which people have typed Time, if they have.
	Unit time.Duration `json:"-"`
}

// ErrUnsound means that the source is damaged or incomplete.
var ErrUnsound = errors.New("NOT SOUND")

// A loader checks all events of a source, and stores those up to a moment.
type loader struct {
	*Ledger

	wanted Moment
	last   eventstore.Position

	// What the events after the moment show.
	next     time.Time           // the time of the first one
	late     eventstore.Position // the last one that is dated before the wanted time
	alike    eventstore.Position // the last one that lists show under the wanted time
	resumed  bool                // the service has written what an old copy of the ledger wouldn't
	restored bool                // a rollback was accepted before that
}

// load reads to the end of the source, because only the manifest there reveals that whole streams are missing.
func (l *loader) load(ctx context.Context, src audit.Reader) error {
	meter := l.newMeter("checked")
	defer meter.End()
	for e, err := range audit.ReadAhead(ctx, src, func(p audit.Progress) { meter.Show(console.Progress(p)) }) {
		_, unreadable := errors.AsType[*audit.UnreadableError](err)
		_, incomplete := errors.AsType[*audit.IncompleteError](err)
		if err == nil {
			err = l.add(e)
		} else if !unreadable && !incomplete {
			return err
		}
		if err != nil {
			return fmt.Errorf("%w: %s. To list all findings, run writ audit verify", ErrUnsound, audit.HideNonces(err.Error()))
		}
	}
	if err := l.store.writer.Flush(); err != nil {
		return fmt.Errorf("%w; set $TMPDIR to use another folder for temporary files", err)
	}
	return l.finish()
}

func (l *loader) add(e *eventstore.Recorded) error {
	if e.Position <= l.last && l.last > 0 {
		return fmt.Errorf("position %d follows position %d", e.Position, l.last)
	}
	l.last = e.Position
	s := l.store.streams[e.Stream]
	if s == nil {
		s = &stream{id: e.Stream}
	}
	tail, err := s.tail.Check(string(l.store.id), string(e.Stream), journal.RecordOf(*e))
	switch {
	case e.Stream == op.StoreStream, strings.HasPrefix(string(e.Stream), "$"), err != nil && catalog.IsForeign(e):
		return nil // seals don't cover these events, so their times must not choose the moment
	case err != nil:
		return err
	}
	s.tail, l.store.streams[s.id] = tail, s

	// Never use RecordedAt: neither the chain nor a seal covers it. An event without a time goes with the one before it.
	at, dated := op.TimeOf(e.Data)
	if !dated {
		at = l.Time
	}
	// An event is dated before it is appended. So the first one with a later time wasn't on record yet, nor was any that follows it.
	tooNew := !l.wanted.Time.IsZero() && at.After(l.wanted.Time)
	tooFar := l.wanted.Position != 0 && e.Position > l.wanted.Position
	if l.IsEnd && (tooNew || tooFar) {
		l.IsEnd, l.next = false, at
	}
	if l.IsEnd {
		l.store.add(s, e, at)
		l.gateways.Observe(e)
		l.Moment = Moment{Position: e.Position, Time: at.UTC()}
		l.hasResidue = l.hasResidue || (e.Type == op.TypeSucceeded && bytes.Contains(e.Data, []byte(`"residue"`)))
		l.hasAdvice = l.hasAdvice || (e.Type == journal.TypeObstacleFound && bytes.Contains(e.Data, []byte(`"ends"`)))
		l.hasLateCalls = l.hasLateCalls || e.Type == op.TypeContested
		if e.Type == op.TypeTookOver {
			l.agent = strings.TrimPrefix(string(e.Stream), op.AgentStream(""))
		}
		return nil
	}
	if dated && !at.After(l.wanted.Time) {
		l.late = e.Position
	} else if dated && at.Before(l.wanted.Time.Add(l.wanted.Unit)) {
		l.alike = e.Position
	}
	l.resumed = l.resumed || e.Stream == seal.Stream || strings.HasPrefix(string(e.Stream), op.StreamPrefix)
	l.restored = l.restored || (e.Stream == op.LedgerStream && !l.resumed)
	return nil
}

func (l *loader) finish() error {
	switch {
	case l.wanted.Position > l.last:
		return fmt.Errorf("the ledger ends at position %d, before position %d", l.last, l.wanted.Position)
	case len(l.store.events) == 0 && l.IsEnd:
		return errors.New("the ledger has no events")
	case len(l.store.events) == 0 && l.alike != 0:
		return errors.New("nothing was on record yet: " + l.aboutAlike())
	case len(l.store.events) == 0:
		return fmt.Errorf("nothing was on record yet: the ledger begins at %s", l.next.Format(time.RFC3339))
	}

	l.LastEvent = l.Time
	if l.wanted.Time.IsZero() {
		return nil
	}

	l.Time = l.wanted.Time
	if l.alike != 0 {
		l.Warnings = append(l.Warnings, l.aboutAlike())
	}
	if l.late != 0 {
		l.Warnings = append(l.Warnings, fmt.Sprintf("some later events have an earlier time, because their writes overlapped "+
			"or a clock was wrong. To include them, use --as-of position:%d", l.late))
	}
	if l.restored {
		l.Warnings = append(l.Warnings, "the ledger was later restored from an older copy, and may have lost events of this time")
	}
	return nil
}

func (l *loader) aboutAlike() string {
	unit := "second"
	if l.wanted.Unit == time.Minute {
		unit = "minute"
	}
	return fmt.Sprintf("later events of the same %s are left out. To include them, use --as-of position:%d", unit, l.alike)
}
