package service

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/feed"
	"github.com/writ-pve/writ/projections/recoveryqueue"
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
	sender := notice.NewSender(notice.Config{
		Store: s.Store, Recipients: recipients, Page: s.opts.Config.Serve.LinkedPage(), End: s.endOfLedger,
		Streams: feed.NoticeStreams(),
		Make:    s.feed().NoticeOf, Now: s.noticesNow, Clock: clock.System{}, Observer: observer, Log: s.opts.Log,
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
				all.Go(func() { s.send(ctx, c, leads, observer) })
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
		if a.Outcome == job.Indeterminate && now.Sub(a.Since) > recoveryqueue.UsualRecovery {
			all = append(all, notice.OfUnresolved(a.OpID, a.Nonce, s.feed().DocumentOf(ctx, a.Nonce), a.Detail, a.Since, s.resolvers(ctx)))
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
