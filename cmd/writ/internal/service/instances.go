package service

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// instancesEvery is how often an instance reads the others' reports and revocations.
	instancesEvery = 2 * time.Second
	// instancesTimeout limits each try, so that a revocation arrives within ten seconds even if one read hangs.
	instancesTimeout = 5 * time.Second
	// outageCheckEvery is how often the instances check the host while one of them can't use it. All must notice a common outage,
	// and its end, well within a lease: see [instances.View.GivesWay].
	outageCheckEvery = 5 * time.Second
	// stopReportTimeout is short, because a database that is down must not hold up a stop.
	stopReportTimeout = time.Second
)

// An instancesWatch reports this instance in a ledger that is in a database, and follows the reports of the others.
type instancesWatch struct {
	service *Service

	member           atomic.Pointer[instances.Member] // nil before the start, and with an embedded ledger
	recipients, self op.Digest
	hostCheckedAt    time.Time
	clockIsWrong     atomic.Bool // at the last comparison with the host
}

var _ closer = (*instancesWatch)(nil)

func (i *instancesWatch) start(_ context.Context, w *workers) error {
	s := i.service
	c := s.opts.Config
	if !c.Store.Remote() {
		return nil
	}

	i.recipients, i.self = instances.DigestOfRecipients(c.Notify), instances.DigestOfSelf(c.Self)
	i.member.Store(instances.NewMember(s.Store, c.Instance, c.Store.LeaderLease(), clock.System{}.Now()))

	w.run(func(ctx context.Context) {
		i.checkHost(ctx) // the first report must not claim a health that is unchecked
		w.every(instancesEvery, i.refreshHost)

		i.update(ctx)
		w.every(instancesEvery, i.update)
	})
	return nil
}

// update ignores errors. The next one tries again, and the status reports a ledger that fails.
func (i *instancesWatch) update(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, instancesTimeout)
	defer cancel()

	member, now := i.member.Load(), clock.System{}.Now()
	if err := member.Read(ctx, i.state(ctx), now); err != nil {
		return
	}
	if i.service.Engine.MayAppend() {
		_ = member.Report(ctx, now)
	}
}

func (i *instancesWatch) state(ctx context.Context) instances.State {
	s := i.service
	state := instances.State{
		Gateway: s.GatewayURL != "",
		Digests: op.InstanceDigests{Tokens: *s.tokensDigest.Load(), Clients: s.gateway.clientsDigest(), Recipients: i.recipients, Self: i.self},
	}

	switch {
	case s.hostHealth.recall(ctx) != nil:
		state.Problem = op.InstanceLacksHost
	case s.Engine.Suspended() != nil:
		state.Problem = op.InstanceHalted
	case s.Engine.MarkUnsaved() != nil || s.views.stopped.Load() != nil:
		state.Problem = op.InstanceCannotWrite
	case i.clockIsWrong.Load() && !s.Engine.Leadership().Leads:
		state.Problem = op.InstanceWrongClock
	}
	return state
}

// refreshHost keeps the host's health recent while it may decide which instance leads. Its checks replace those of hostHealth.
func (i *instancesWatch) refreshHost(ctx context.Context) {
	view, now := i.view(), clock.System{}.Now()
	interval := hostHealthEvery
	if view.AnyLacksHost(now) {
		interval = outageCheckEvery
	}

	if view.HasCompany(now) && now.Sub(i.hostCheckedAt).Abs() >= interval {
		i.checkHost(ctx)
	}
}

func (i *instancesWatch) checkHost(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, attentionTimeout)
	defer cancel()

	i.hostCheckedAt = clock.System{}.Now()
	if i.service.hostHealth.check(ctx) == nil { // it notes the result
		i.checkClock(ctx)
	}
}

// checkClock makes the comparison on which a standby's takeover would fail. A leader's engine compares for itself, and halts.
func (i *instancesWatch) checkClock(ctx context.Context) {
	s := i.service
	if s.Engine.Leadership().Leads {
		i.clockIsWrong.Store(false)
		return
	}

	before := clock.System{}.Now()
	hosts, err := s.Host.Time(ctx)
	if err != nil {
		return // the last result stays
	}

	off := max(hosts.Sub(clock.System{}.Now()), before.Sub(hosts)) // the host read its clock somewhere in between
	i.clockIsWrong.Store(off > time.Duration(s.opts.Config.Limits.ClockSkew))
}

func (i *instancesWatch) close() error {
	member := i.member.Load()
	if member == nil || !i.service.Engine.MayAppend() {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.Background(), stopReportTimeout)
	defer cancel()
	_ = member.ReportStop(ctx, clock.System{}.Now()) // without it, the others notice the silence
	return nil
}

// view returns nil if this instance follows no reports.
func (i *instancesWatch) view() *instances.View {
	if member := i.member.Load(); member != nil {
		return member.View()
	}
	return nil
}

func (i *instancesWatch) givesWay(leader string) bool {
	view := i.view()
	return view != nil && view.GivesWay(leader, clock.System{}.Now())
}

// leads answers a load balancer. A leader that is cut off from the ledger wouldn't learn of its successor, and both would get
// requests.
func (i *instancesWatch) leads() bool {
	view := i.view()
	isCutOff := view != nil && view.IsCutOff(clock.System{}.Now())
	return i.service.Engine.Leadership().Leads && !isCutOff
}

func (i *instancesWatch) otherGateways(since time.Time) []string {
	view, now := i.view(), clock.System{}.Now()
	if view == nil {
		return nil
	}

	if oldestKept := now.Add(-time.Duration(i.service.opts.Config.Serve.ProxmoxChangesKeep)); since.Before(oldestKept) {
		since = oldestKept
	}
	return view.OtherGateways(since, now)
}

func (l look) otherInstances(context.Context) ([]attention.Entry, error) {
	view := l.service.instances.view()
	if view == nil || view.IsCutOff(l.now) { // the ledger has its own entry, and the silence of others proves nothing meanwhile
		return nil, nil
	}
	return view.Attention(l.now), nil
}
