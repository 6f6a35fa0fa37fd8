package service

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// leadershipCheck is how often notifications check whether this instance still leads.
const leadershipCheck = time.Second

// startNotices records alarms, and sends notifications while this instance leads, and events to collectors.
func (s *Service) startNotices(ctx context.Context) error {
	ctx = s.untilClosed(ctx)
	s.running.Go(func() { s.alarms.record(ctx, s.Store) })
	recipients, err := s.opts.Config.Recipients(clock.System{}.Now)
	if err != nil || len(s.opts.Config.Notify) == 0 {
		return err
	}
	collectors, err := s.opts.Config.Collectors()
	if err != nil {
		return err
	}
	names := s.opts.Config.CollectorNames()
	for _, r := range recipients {
		names = append(names, r.Name)
	}
	observer := &notice.Delays{Observer: s.metrics.Notices(names)}
	streams := []string{op.StreamPrefix, request.StreamPrefix, bin.StreamPrefix, outside.Stream, hostversion.Stream}
	sender := notice.NewSender(notice.Config{
		Store: s.Store, Recipients: recipients, Page: s.opts.Config.Serve.LinkedPage(), End: s.endOfLedger,
		Streams: eventstore.Filter{StreamPrefixes: append(streams, announcedStreams...)},
		Make:    s.noticeOf, Now: s.noticesNow, Clock: clock.System{}, Observer: observer, Log: s.opts.Log,
		Tracker: &s.watch.tracker,
	})
	s.watch.sender, s.watch.delays = sender, observer
	s.running.Go(func() {
		s.eachTerm(ctx, func(ctx context.Context, leads bool) {
			var all sync.WaitGroup
			if leads {
				all.Go(func() { sender.Run(ctx) })
			}
			for _, c := range collectors {
				all.Go(func() { s.feed(ctx, c, leads, observer) })
			}
			all.Wait()
		})
	})
	return nil
}

// eachTerm calls run now and whenever this instance begins or stops to lead, with a context that ends with the next such
// change. It returns once ctx has ended. During a takeover, two instances may believe that they lead.
func (s *Service) eachTerm(ctx context.Context, run func(ctx context.Context, leads bool)) {
	for ctx.Err() == nil {
		leads := s.engine.Leadership().Leads
		term, end := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { run(term, leads) })
		for s.engine.Leadership().Leads == leads && (clock.System{}).Wait(ctx, leadershipCheck) == nil {
		}
		end()
		running.Wait()
	}
}

// noticeOf returns the notification for an event, or nil.
func (s *Service) noticeOf(ctx context.Context, e eventstore.Recorded) (*notice.Notice, error) {
	if slices.Contains(announcedStreams, string(e.Stream)) {
		return s.announce(ctx, new(notice.Event), e)
	}
	if e.Type == op.TypeSucceeded || e.Type == op.TypeFailed {
		event, err := op.Decode(e.Type, e.Data)
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // audits report unreadable events
		}
		doc := s.documentOf(ctx, op.HeaderOf(event).Nonce)
		return notice.UnderUndo(notice.OfOp(event, doc), undoOf(ctx, s.standingOrders, doc.StandingOrder)), nil
	}
	if e.Type == hostversion.TypeSeen {
		var seen hostversion.Seen
		if op.Unmarshal(e.Data, &seen) != nil {
			return nil, nil //nolint:nilerr,nilnil // as above
		}
		return notice.OfRelease(op.ID(e.ID), seen), nil
	}
	if string(e.Stream) == outside.Stream {
		event, err := outside.Decode(e.Type, e.Data)
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // as above
		}
		return notice.OfOutside(op.ID(e.ID), event), nil
	}
	if e.Type == bin.TypeDayMoved || e.Type == bin.TypeStranded || e.Type == bin.TypeFailed {
		event, err := bin.Decode(e.Type, e.Data)
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // as above
		}
		return s.noticeOfRequest(ctx, event.Head().Request, func(r request.Request, d signedop.Document) *notice.Notice {
			return notice.OfWait(r, d, event.Head().At)
		})
	}
	n, ok := request.NonceOfStream(string(e.Stream))
	switch {
	case ok && e.Type == request.TypeMade:
		return s.noticeOfRequest(ctx, n, notice.OfRequest)
	case ok && (e.Type == request.TypeExpired || e.Type == request.TypeWithdrawn):
		return s.noticeOfRequest(ctx, n, notice.OfExpiry)
	}
	return nil, nil //nolint:nilnil // no notification
}

// undoOf returns the undo of a standing order; 0 if there is none, or it can't be read.
func undoOf(ctx context.Context, book *standing.Book, order op.Nonce) time.Duration {
	if order == "" {
		return 0
	}
	r, err := book.Record(ctx, order)
	if err != nil || r.Order == nil {
		return 0
	}
	return r.Order.Unverified().UndoTime()
}

// documentOf returns an op's signed document, for the names in it. It is empty if it can't be read: the notice matters more.
func (s *Service) documentOf(ctx context.Context, n op.Nonce) (d signedop.Document) {
	for rec, err := range s.Store.ReadStream(ctx, eventstore.StreamID(op.StreamPrefix+string(n)), 0) {
		var started op.Started
		if err == nil && rec.Type == op.TypeStarted && op.Unmarshal(rec.Data, &started) == nil {
			d.Class = started.Class
			d.Target = started.Target
			d.Params = started.Intent.Params
			if u, err := signedop.Parse(started.Envelope); err == nil {
				d = u.UnverifiedDocument()
			}
		}
		break
	}
	return d
}

// noticeOfRequest returns a notification about a request as it is now, or nil.
func (s *Service) noticeOfRequest(
	ctx context.Context, n op.Nonce, of func(request.Request, signedop.Document) *notice.Notice,
) (*notice.Notice, error) {
	r, err := s.desk.Get(ctx, request.Caller{Name: "notify", ReadsAll: true}, n)
	if errors.Is(err, request.ErrNotFound) {
		return nil, nil //nolint:nilnil // no notification
	}
	if err != nil {
		return nil, err
	}
	d, ok := documentOfRequest(r)
	if !ok {
		return nil, nil //nolint:nilnil // audits report unreadable events
	}
	return of(r, d), nil
}

func documentOfRequest(r request.Request) (d signedop.Document, ok bool) {
	raw, err := signedop.Assemble(r.Document)
	if err != nil {
		return d, false
	}
	u, err := signedop.Parse(raw)
	if err != nil {
		return d, false
	}
	return u.UnverifiedDocument(), true
}

// noticesNow returns notifications about the current state.
func (s *Service) noticesNow(ctx context.Context) []notice.Notice {
	now := clock.System{}.Now()
	all := s.watch.notices()
	if err := s.engine.Suspended(); err != nil && !leader.IsExpected(err) {
		all = append(all, notice.OfSuspension(err, now))
	}
	for _, r := range s.recycled(ctx, now) {
		all = append(all, notice.OfRecycled(r, now)...)
	}
	for _, a := range s.engine.Unresolved() {
		// Recovery settles most of them within minutes.
		if a.Outcome == job.Indeterminate && now.Sub(a.Since) > unresolvedFor {
			all = append(all, notice.OfUnresolved(a.OpID, a.Nonce, s.documentOf(ctx, a.Nonce), a.Detail, a.Since, s.resolvers(ctx)))
		}
	}
	return all
}

// recycled returns the guests in the recycle bin, as they were within the last minute.
func (s *Service) recycled(ctx context.Context, now time.Time) []request.Recycled {
	s.bin.mu.Lock()
	defer s.bin.mu.Unlock()
	if now.Sub(s.bin.at).Abs() >= time.Minute {
		if all, _, err := s.desk.UpdateAndListBin(ctx, request.Caller{Name: "notify", ReadsAll: true}); err == nil {
			s.bin.at, s.bin.guests = now, all
		}
	}
	return s.bin.guests
}

// unresolvedFor is how long recovery may take before people are notified.
const unresolvedFor = 5 * time.Minute

// resolvers returns the people who may settle operations.
func (s *Service) resolvers(ctx context.Context) []string {
	policy, err := s.policyInForce(ctx)
	if err != nil {
		return nil // notifies everyone
	}
	people := []string{}
	for _, role := range policy.Document().Roles {
		if role.Resolve {
			people = append(people, role.Holders...)
		}
	}
	return people
}
