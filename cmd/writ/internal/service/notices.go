package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/projections/feed"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// leadershipCheck is how often notifications check whether this instance still leads.
const leadershipCheck = time.Second

// A notifier records alarms, and sends notices while this instance leads, and events to collectors.
type notifier struct {
	service   *Service
	finishing atomic.Bool // extends the sender's term beyond the engine's
}

var _ drainer = (*notifier)(nil)

// lastNoticesTimeout limits how long a stop waits for recipients.
const lastNoticesTimeout = 5 * time.Second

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
		Streams: feed.NoticeStreams(), Started: clock.System{}.Now(),
		Make: s.feed().NoticeOf, Now: n.current, Clock: clock.System{}, Observer: observer, Log: s.opts.Log,
		Tracker: &s.watch.tracker, MakeStep: s.feed().StepOf, Status: s.Desk.Status, Bin: s.Desk.UpdateAndListBin,
	})
	s.watch.sender, s.watch.delays = sender, observer

	w.run(func(ctx context.Context) {
		sends := func() bool { return s.Engine.Leadership().Leads || n.finishing.Load() }
		eachTermOf(ctx, sends, func(ctx context.Context, leads bool) {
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

// drain sends the last notices once the running ops have ended. A standby that takes over meanwhile may repeat them.
func (n *notifier) drain() func(context.Context) error {
	s := n.service
	n.finishing.Store(s.opts.FlushNotices && s.watch.sender != nil && s.Engine.Leadership().Leads)
	return func(ctx context.Context) error {
		if !n.finishing.Load() {
			return nil
		}
		<-s.engineStopped
		ctx, cancel := context.WithTimeout(ctx, lastNoticesTimeout)
		defer cancel()
		if s.watch.sender.Finish(ctx) != nil {
			s.opts.Log.Warn("some notices may not have been sent; the next start sends them")
		}
		return nil
	}
}

// eachTerm calls run now and whenever this instance begins or stops to lead, with a context that ends with the next such
// change. It returns once ctx has ended. During a takeover, two instances may believe that they lead.
func (s *Service) eachTerm(ctx context.Context, run func(ctx context.Context, leads bool)) {
	eachTermOf(ctx, func() bool { return s.Engine.Leadership().Leads }, run)
}

func eachTermOf(ctx context.Context, isLeader func() bool, run func(ctx context.Context, leads bool)) {
	for ctx.Err() == nil {
		leads := isLeader()
		term, end := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { run(term, leads) })
		for isLeader() == leads && (clock.System{}).Wait(ctx, leadershipCheck) == nil {
		}
		end()
		running.Wait()
	}
}

// current returns notifications about the current state.
func (n *notifier) current(ctx context.Context) []notice.Notice {
	s := n.service
	now := clock.System{}.Now()
	all := s.watch.notices()
	if err := s.Engine.Suspended(); err != nil && !leader.IsExpected(err) {
		all = append(all, notice.OfSuspension(err, now))
	}
	for _, a := range s.Engine.Unresolved() {
		// Recovery settles most of them within minutes.
		if a.Outcome != job.Indeterminate || now.Sub(a.Since) <= recoveryqueue.UsualRecovery {
			continue
		}

		var advice *job.Advice // without the ledger, the notice only has the evidence
		if o, err := journal.LoadOp(ctx, s.Store, s.Store.LedgerID(), a.Nonce); err == nil && o.State.InFlight() {
			advice = s.Engine.Advise(&o)
		}
		if !advice.EndsAlone() {
			unresolved := notice.OfUnresolved(a.OpID, a.Nonce, s.feed().DocumentOf(ctx, a.Nonce), a.Detail, a.Since, n.resolvers(ctx))
			all = append(all, unresolved.WithAdvice(advice))
		}
	}
	return all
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
