package request

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/wait"
)

const (
	// shortHostTimeout limits how long a reader waits for the host.
	shortHostTimeout = 10 * time.Second
	// obstacleCacheFactor is how long obstacles are reused, as a multiple of the time that it took to find them. Pages poll, and
	// a look can read every guest of a cluster.
	obstacleCacheFactor = 10
	// maxCachedObstacles limits the size of the cache.
	maxCachedObstacles = 1000
)

// fieldUnchecked marks the only result of a look that has failed.
const fieldUnchecked = "unknown"

// Unchecked returns what people must read in place of the result of [Desk.Obstacles] if that look has failed; otherwise nil.
// Such a look is neither an obstacle nor an all-clear, because the launch reads the host again.
func Unchecked(r Request, found op.Obstacles) *op.Warning {
	i := found.Index(fieldUnchecked)
	if i < 0 {
		return nil
	}

	when := "as soon as people sign"
	switch {
	case r.Status != nil && !r.Status.LacksApprovals():
		when = "all the same"
	case r.Wait != nil && !r.AtOnce:
		when += " and its wait is over"
	}
	return &op.Warning{
		Title: "It is unknown whether anything is in the way",
		Text:  fmt.Sprintf("It may run %s. At the moment, %s.", when, found[i].Text),
	}
}

// A cachedObstacles holds the obstacles that were found last.
type cachedObstacles struct {
	at, until time.Time
	found     op.Obstacles
}

// shownAt returns the obstacles, with their age if they are older than those of a new look can be.
func (c cachedObstacles) shownAt(now time.Time) op.Obstacles {
	age := now.Sub(c.at)
	if age <= shortHostTimeout {
		return c.found
	}

	dated := slices.Clone(c.found)
	for i := range dated {
		dated[i].Text += fmt.Sprintf(" (checked %.0f seconds ago, and it may run if that has changed)", age.Seconds())
	}
	return dated
}

// Obstacles returns what would prevent the op of a request if it were launched now, and what to do. Most obstacles are
// temporary. Pass the result to [Unchecked] before showing it.
func (d *Desk) Obstacles(ctx context.Context, r Request) op.Obstacles {
	// Until that op is settled, the target's state may change, and people must not remove its protection or lock.
	if n := d.cfg.Engine.Blocker(r.Plan.Target); n != "" && n != r.Nonce && n != r.After {
		return op.Obstacles{op.Obstaclef("blocked", "the outcome of op %.8s on the same target is unknown. "+
			"Approve this once that op has ended: see writ recovery show %.8[1]s", string(n))}
	}
	return d.obstaclesOnHost(ctx, r)
}

func (d *Desk) obstaclesOnHost(ctx context.Context, r Request) op.Obstacles {
	began := d.cfg.Clock.Now()
	d.mu.Lock()
	last, known := d.obstacleCache[r.Nonce]
	d.mu.Unlock()
	if known && began.Before(last.until) {
		return last.shownAt(began)
	}

	look, done := d.joinReview(ctx, r)
	defer done()
	seen, found := d.findObstacles(look, r.Document, r.Plan)
	if h, err := d.load(ctx, r.Nonce); err == nil && !found.Has(fieldUnchecked) {
		scope := d.checkScope(look, h)
		if scope.why != "" {
			found = append(found, op.Obstaclef("role", "%s", scope.why))
		}
		d.noteLook(ctx, h, seen, scope.facts)
	}

	if r.Wait == nil {
		found = found.Without(op.FieldAddress, op.FieldLeftover, host.FieldUnread) // the bare host would do the same
	}
	if r.After != "" {
		found = found.Without(op.FieldStatus)
	}
	if i := found.Index(op.FieldLock); i >= 0 && r.SetAside == "" && !r.NotBefore.After(r.MadeAt) {
		found[i].Text += ". The last approval ends this request if the guest is still locked, so approve it afterwards"
	}
	if r.SetAside != "" && r.Since.IsZero() {
		// Until the guest is there, it lacks the marks that the order expects.
		found = found.Without(op.FieldProtection, op.FieldExpect+".writ_id")
	}
	if r.GuestInBin && r.SetAside == "" {
		found = KeepFirst(found, r.Plan.Target)
	}

	if ctx.Err() != nil {
		return found // canceled by the reader, so it says nothing about the host
	}

	ended := d.cfg.Clock.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.obstacleCache) >= maxCachedObstacles {
		clear(d.obstacleCache)
	}
	d.obstacleCache[r.Nonce] = cachedObstacles{began, ended.Add(obstacleCacheFactor * ended.Sub(began)), found}
	return found
}

func (d *Desk) findObstacles(ctx context.Context, document []byte, plan op.Plan) (seen op.Observed, _ op.Obstacles) {
	doc, err := ParseDocument(document)
	if err != nil {
		return seen, nil // impossible: the history was checked
	}

	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	if !wait.ForSlot(ctx, d.slotsFor(doc.Class)) { // the keeper's surveys have their own limit, so that a storage that hangs doesn't block people
		return seen, op.Obstacles{op.Obstaclef(fieldUnchecked,
			"the target can't be read: the service is busy with other looks at the host; try again")}
	}
	defer func() { <-d.slotsFor(doc.Class) }()

	seen, found, err := d.observeFor(ctx, doc, plan, shortHostTimeout)
	if err != nil {
		return seen, op.Obstacles{op.Obstaclef(fieldUnchecked, "the target can't be read: %v", err)}
	}
	if len(found) > 0 && areUsersOnlySuspected(seen) {
		return seen, op.Obstacles{op.Obstaclef(fieldUnchecked,
			"a storage can't be read, so it is unclear whether another guest uses the same disks")}
	}

	if why := host.UnprovenDestination(seen); why.Exists() && len(found.Without(op.FieldStatus)) == 0 {
		return seen, op.Obstacles{op.Obstaclef(fieldUnchecked, "%s", why.Text)}
	}

	if doc.SetAside != "" && !doc.AtOnce && len(d.clonesOutsideBin(ctx, seen.Clones)) == 0 {
		found = found.Without(op.FieldClones)
	}
	return seen, append(d.withFate(ctx, doc, seen, found), d.cfg.Host.SetupObstacles(ctx, doc.Intent())...)
}

// areUsersOnlySuspected reports whether a target has users, all of which only count because a read has failed.
func areUsersOnlySuspected(seen op.Observed) bool {
	users := seen.Users
	if seen.Volume != nil {
		users = slices.Concat(users, seen.Volume.Users)
	}

	isCertain := func(user string) bool { return !slices.Contains(seen.SuspectedUsers, user) }
	return len(users) > 0 && !slices.ContainsFunc(users, isCertain)
}

// observeFor surveys the target of a document, and returns what would prevent its op. Plan is what its approvers see.
func (d *Desk) observeFor(
	ctx context.Context, doc signedop.Document, plan op.Plan, timeout time.Duration,
) (op.Observed, op.Obstacles, error) {
	x := d.cfg.Host.Executors()[doc.Class]
	if x == nil {
		return op.Observed{}, op.Obstacles{op.Obstaclef("class "+string(doc.Class), "nothing here carries it out")}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	seen, err := x.Observe(ctx, host.Attempt{
		Intent: doc.Intent(), Planned: doc.Expect.Plan != "", SignedPlan: doc.Expect.Plan,
		SignedSizes:  bin.SignedSizes(doc, bin.DisksOf(doc, plan)),
		SignedDigest: doc.Expect.Digest, OrderedAt: host.OrderedAt(doc), SameSince: host.SameSince(doc),
	})
	if err != nil {
		return seen, nil, err
	}

	found := slices.Concat(
		host.Unmet(doc.Intent(), doc, seen), host.UnwarnedSuccessors(doc, plan, seen), host.UnagreedLeftovers(doc, seen, plan.Leaves),
		host.UnshownUnread(doc, seen, plan.UnreadGuests()),
	)
	return seen, d.sparingWaitingClones(ctx, found, seen.Clones), nil
}

// hold notes why the op of a request can't be submitted. The keeper does that for guests that wait.
func (d *Desk) hold(ctx context.Context, h History, o *op.Op, why op.Obstacle) {
	d.setProblem(h.Made.Nonce, why)
	if _, halted := d.acceptingEpoch(); halted == nil {
		found := journal.ObstacleFound{Nonce: h.Made.Nonce, Why: why.String()}
		_ = journal.RecordObstacle(ctx, d.cfg.Store, d.cfg.Clock, found, o.Since) // the leader's status names it, and the next try repeats this
	}
}

// problemOf returns why the leader could not submit a request's op. What a standby has cached is from a term that is over.
func (rd *Reader) problemOf(ctx context.Context, in *Streams) op.Obstacle {
	switch {
	case rd.cfg.Findings.Leadership().Leads:
		return rd.cachedRequest(in.Op.Nonce).problem
	case in.Request.State != "" && in.Request.hasWait():
		return op.Obstacle{}
	}
	found, _ := journal.LoadObstacle(ctx, rd.cfg.Store, in.Op.Nonce, in.Op.Since) // without it, the status still names the wait
	return op.DecodeObstacles([]string{found.Why})[0]
}

// opThatEndedRun returns the op that ended the run of the guest for which a request was made; empty if there is none. It can
// miss a very recent one, unlike the check right before the launch.
func (d *Desk) opThatEndedRun(ctx context.Context, h History) string {
	run := h.Order.Expect.Run
	if run == nil {
		return ""
	}
	nonces, err := d.opsSince(ctx, h)
	if err != nil {
		return ""
	}
	for _, n := range nonces {
		o, err := d.loadOp(ctx, n)
		if err != nil || o.State != op.StateSucceeded || o.Started.Class.About().KeepsRun {
			continue
		}
		u, err := signedop.Parse(o.Started.Envelope)
		if err != nil {
			continue // benign ops have none
		}
		if ended := u.UnverifiedDocument().Expect.Run; ended != nil && ended.Same(*run) {
			return fmt.Sprintf("%s %s", o.Started.Class, n.Short())
		}
	}
	return ""
}
