package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/projections/feed"
)

// changesFor returns the changes that this instance's gateway has recorded, as a collector's source. It reads them from a
// point in time on.
func (s *Service) changesFor(collector string, begin time.Time) notice.Source {
	return notice.Source{
		Follow: func(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
			_ = clock.System{}.Wait(ctx, time.Until(begin)) // if ctx ends, the source ends with its error
			return s.changesForCollectors(ctx, after)
		},
		End:      s.changesAtStart,
		Progress: sentChanges(filepath.Join(s.opts.Config.Serve.ProxmoxChanges, "sent-to-"+collector)),
	}
}

// sentChanges is a file with a collector's position in the record of changes, beside that.
type sentChanges string

// Load implements notice.Progress.
func (file sentChanges) Load(context.Context) (after eventstore.Cursor, found bool, err error) {
	text, err := os.ReadFile(string(file))
	if errors.Is(err, fs.ErrNotExist) {
		return after, false, nil
	}
	if err != nil {
		return after, false, err
	}
	at, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 63)
	if err != nil {
		return after, false, fmt.Errorf("%s: not a position in the record of changes; remove the file to begin with the next change", file)
	}
	return cursorOf(change.Position(at)), true, nil
}

// Save implements notice.Progress.
func (file sentChanges) Save(_ context.Context, after eventstore.Cursor) error {
	return files.Replace(string(file), fmt.Appendln(nil, positionOf(after)))
}

func cursorOf(p change.Position) eventstore.Cursor { return eventstore.After(eventstore.Position(p)) }

func positionOf(c eventstore.Cursor) change.Position {
	p, _ := c.Position()
	return change.Position(p)
}

// changesAtStart returns where the record of changes ended when the service started, once the recorder has found that place.
func (s *Service) changesAtStart(ctx context.Context) (eventstore.Cursor, error) {
	if _, err := s.changes.List(ctx, change.Query{Limit: 1}); err != nil {
		return eventstore.Cursor{}, err
	}
	start := s.changes.Start()
	if start == 0 {
		return eventstore.Cursor{}, errors.New("changes can't be recorded yet")
	}
	return cursorOf(start), nil
}

// changesForCollectors returns the changes after a position in their record.
func (s *Service) changesForCollectors(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
	return func(yield func(notice.Happened, error) bool) {
		for l, err := range s.changes.Follow(ctx, positionOf(after)) {
			h := notice.Happened{At: cursorOf(l.Next), CaughtUp: l.CaughtUp}
			if err == nil {
				h.Event = feed.OfChange(l.Entry, s.opts.Config.Agent, s.opts.Config.Instance)
			}
			if !yield(h, err) || err != nil {
				return
			}
		}
	}
}

// send sends a collector the changes that pass this instance's gateway and, if the instance leads, the ledger's events,
// until ctx ends.
func (s *Service) send(ctx context.Context, c notice.Collector, leads bool, observer notice.Observer) {
	f := notice.Feed{To: c, Clock: clock.System{}, Observer: observer, Log: s.opts.Log}
	begin := time.Now()
	if leads {
		f.Sources = append(f.Sources, s.ledgerFor(c.Name))
	} else {
		// After a start, this instance may be about to lead. Its changes must not overtake older operations.
		begin = begin.Add(s.opts.Config.Store.LeaderLease() + time.Minute)
	}
	if s.changes != nil {
		f.Sources = append(f.Sources, s.changesFor(c.Name, begin))
	}
	if len(f.Sources) > 0 {
		f.Run(ctx)
	}
}

// ledgerFor returns the ledger as a collector's source.
func (s *Service) ledgerFor(name string) notice.Source {
	return notice.Source{Follow: s.feed().Follow, End: s.endOfLedger, Progress: notice.InLedger(s.Store, clock.System{}, name)}
}

// feed returns the source of notices and of the collectors' events.
func (s *Service) feed() feed.Ledger {
	return feed.Ledger{Store: s.Store, Agent: s.opts.Config.Agent, Requests: s.desk, StandingOrders: s.standingOrders}
}
