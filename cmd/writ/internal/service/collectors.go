package service

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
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
	"github.com/writ-pve/writ/projections/status"
)

// collectors connects the ledger and the record of changes to those that get their events.
type collectors struct{ service *Service }

// changesFor returns the changes that this instance's gateway has recorded, as a collector's source. It reads them from a
// point in time on.
func (c collectors) changesFor(collector string, begin time.Time) notice.Source {
	return notice.Source{
		Follow: func(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
			_ = clock.System{}.Wait(ctx, time.Until(begin)) // if ctx ends, the source ends with its error
			return c.followChanges(ctx, after)
		},
		End:      c.changesAtStart,
		Progress: sentChanges(filepath.Join(c.service.opts.Config.Serve.ProxmoxChanges, "sent-to-"+collector)),
	}
}

// sentChanges is a file beside the record of changes. It holds a collector's position in that record.
type sentChanges string

// Load implements notice.Progress.
func (file sentChanges) Load(context.Context) (after eventstore.Cursor, found bool, err error) {
	text, err := files.Read(string(file), files.MaxLineBytes)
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
func (c collectors) changesAtStart(ctx context.Context) (eventstore.Cursor, error) {
	if _, err := c.service.Changes.List(ctx, change.Query{Limit: 1}); err != nil {
		return eventstore.Cursor{}, err
	}
	start := c.service.Changes.Start()
	if start == 0 {
		return eventstore.Cursor{}, errors.New("changes can't be recorded yet")
	}
	return cursorOf(start), nil
}

// followChanges returns the changes after a position in their record.
func (c collectors) followChanges(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
	s := c.service
	return func(yield func(notice.Happened, error) bool) {
		for l, err := range s.Changes.Follow(ctx, positionOf(after)) {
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
func (c collectors) send(ctx context.Context, to notice.Collector, leads bool, observer notice.Observer) {
	s := c.service
	f := notice.Feed{To: to, Clock: clock.System{}, Observer: observer, Log: s.opts.Log}
	begin := time.Now()
	if leads {
		f.Sources = append(f.Sources, c.ledgerFor(to.Name))
	} else {
		// After a start, this instance may be about to lead. Its changes must not overtake older operations.
		begin = begin.Add(s.opts.Config.Store.LeaderLease() + time.Minute)
	}
	if s.Changes != nil {
		f.Sources = append(f.Sources, c.changesFor(to.Name, begin))
	}
	if len(f.Sources) > 0 {
		f.Run(ctx)
	}
}

// ledgerFor returns the ledger as a collector's source.
func (c collectors) ledgerFor(name string) notice.Source {
	// A new leader enrolls collectors while later parts may be starting, so the request desk is only looked up for following.
	follow := func(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
		return c.service.feed().Follow(ctx, after)
	}
	return notice.Source{Follow: follow, End: c.endOfLedger, Progress: notice.InLedger(c.service.Store, clock.System{}, name)}
}

// feed returns the source of notices and of the collectors' events.
func (s *Service) feed() feed.Ledger {
	return feed.Ledger{
		Store: s.Store, Agent: s.opts.Config.Agent, Requests: s.Desk, StandingOrders: s.standingOrders, StandingDesk: s.StandingDesk,
		Ops: status.New(s.views.of(status.View{})),
	}
}
