package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/feed"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// leadershipCheck is how often notifications check whether this instance still leads.
const leadershipCheck = time.Second

// A notifier records alarms, and sends notices while this instance leads, and events to collectors.
type notifier struct {
	service *Service

	bin struct { // the recycle bin, as it was last read
		mu     sync.Mutex
		at     time.Time
		guests []request.Recycled
		stale  atomic.Bool
	}
}

func (n *notifier) start(_ context.Context, w *workers) error {
	s := n.service
	w.run(func(ctx context.Context) { s.alarms.record(ctx, s.Store) })
	recipients, err := s.opts.Config.Recipients(clock.System{}.Now)
	if err != nil || len(s.opts.Config.Notify) == 0 {
		return err
	}
	targets, err := s.opts.Config.Collectors()
	if err != nil {
		return err
	}
	names := s.opts.Config.CollectorNames()
	for _, r := range recipients {
		names = append(names, r.Name)
	}
	observer := &notice.Delays{Observer: s.metrics.Notices(names)}
	sender := notice.NewSender(notice.Config{
		Store: s.Store, Recipients: recipients, Page: s.opts.Config.Serve.LinkedPage(), End: collectors{s}.endOfLedger,
		Streams: feed.NoticeStreams(),
		Make:    n.ofEvent, Now: n.current, Clock: clock.System{}, Observer: observer, Log: s.opts.Log,
		Tracker: &s.watch.tracker, MakeStep: s.feed().StepOf, Status: s.Desk.Status,
	})
	s.watch.sender, s.watch.delays = sender, observer
	w.run(func(ctx context.Context) {
		s.eachTerm(ctx, func(ctx context.Context, leads bool) {
			var all sync.WaitGroup
			if leads {
				all.Go(func() { sender.Run(ctx) })
			}
			for _, c := range targets {
				all.Go(func() { collectors{s}.send(ctx, c, leads, observer) })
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
		leads := s.Engine.Leadership().Leads
		term, end := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { run(term, leads) })
		for s.Engine.Leadership().Leads == leads && (clock.System{}).Wait(ctx, leadershipCheck) == nil {
		}
		end()
		running.Wait()
	}
}

// ofEvent returns the notice of an event, or nil.
func (n *notifier) ofEvent(ctx context.Context, e eventstore.Recorded) (*notice.Notice, error) {
	if notice.BeginsShortWait(e) {
		n.bin.stale.Store(true)
	}
	return n.service.feed().NoticeOf(ctx, e)
}

// current returns notifications about the current state.
func (n *notifier) current(ctx context.Context) []notice.Notice {
	s := n.service
	now := clock.System{}.Now()
	all := s.watch.notices()
	if err := s.Engine.Suspended(); err != nil && !leader.IsExpected(err) {
		all = append(all, notice.OfSuspension(err, now))
	}
	for _, r := range n.recycled(ctx, now) {
		all = append(all, notice.OfRecycled(r, now)...)
	}
	for _, a := range s.Engine.Unresolved() {
		// Recovery settles most of them within minutes.
		if a.Outcome == job.Indeterminate && now.Sub(a.Since) > recoveryqueue.UsualRecovery {
			all = append(all, notice.OfUnresolved(a.OpID, a.Nonce, s.feed().DocumentOf(ctx, a.Nonce), a.Detail, a.Since, n.resolvers(ctx)))
		}
	}
	return all
}

// recycled returns the guests in the recycle bin, as they were within the last minute.
func (n *notifier) recycled(ctx context.Context, now time.Time) []request.Recycled {
	n.bin.mu.Lock()
	defer n.bin.mu.Unlock()
	if n.bin.stale.Swap(false) || now.Sub(n.bin.at).Abs() >= time.Minute {
		if all, _, err := n.service.Desk.UpdateAndListBin(ctx, request.Caller{Name: "notify", ReadsAll: true}); err == nil {
			n.bin.at, n.bin.guests = now, all
		}
	}
	return n.bin.guests
}

// resolvers returns the people who may settle operations.
func (n *notifier) resolvers(ctx context.Context) []string {
	policy, err := n.service.policyInForce(ctx)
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
