package request

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// A follower is what a desk remembers of a guest that waits, to know when to take it up. The guest's stream decides what happens
// then.
type follower struct {
	turn chan struct{} // holds one element while the guest is advanced

	next   time.Time // when it is taken up; zero: only if it is woken
	woken  bool
	policy uint64 // the serial of the policy under which it was last taken up
	why    string // it isn't moving on
	vmid   int    // 0 while it needn't be watched
	volume bool

	wanted   bool // see bin.Look
	seenAt   time.Time
	backup   *bin.Backup
	failures int
	retryAt  time.Time // the host isn't asked earlier

	protecting op.Nonce // the last op that was to protect its backup

	keep   *bin.Kept // that may not be on record
	keepOf op.Nonce  // the order that it ends

	witnessed uint64 // the revision that the host's register has
	witnessAt time.Time
}

// rest notes a step that waits.
func (f *follower) rest(g bin.Guest, s bin.Step) {
	f.next, f.why = s.At, s.Why
	f.watch(g)
	if g.State != bin.StateDue && g.State != bin.StateDestroying {
		f.failures, f.retryAt = 0, time.Time{}
	}
	if !g.State.Active() || g.State == bin.StateEntering {
		f.backup = nil
	}
}

// watch notes whether the host's lists matter for a guest.
func (f *follower) watch(g bin.Guest) {
	if f.vmid = 0; g.State.Active() && !f.next.IsZero() {
		f.vmid, f.volume = g.Order.Target.Owner(), g.Order.Target.Guest == nil
	}
}

// follow changes what the desk remembers of a guest. It takes a new guest up with the next Tend.
func (d *Desk) follow(stream string, change func(*follower)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.followers[stream] == nil {
		d.followers[stream] = &follower{turn: make(chan struct{}, 1), woken: true}
	}
	change(d.followers[stream])
}

// following returns what the desk remembers of a guest; zero if there is nothing.
func (d *Desk) following(stream string) follower {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f := d.followers[stream]; f != nil {
		return *f
	}
	return follower{}
}

// wake makes the next Tend take a guest up.
func (d *Desk) wake(stream string) { d.follow(stream, func(f *follower) { f.woken = true }) }

// Refresh looks at a guest that waits, and records what has become of it. It doesn't release the guest's order.
func (d *Desk) Refresh(ctx context.Context, vmid int) error {
	epoch, err := d.leads()
	if err == nil {
		_, err = d.advance(ctx, epoch, bin.GuestStream(vmid), refresh)
	}
	return err
}

// Pauses after failures. A guest can be held for weeks, and each try can read every guest of the cluster.
const (
	firstPause = 5 * time.Second
	lastPause  = 3 * time.Hour
	// What only a survey finds seldom passes soon. Those pauses begin at 20 minutes, grow twice as fast, and end at a day.
	surveyPauses    = 8
	lastSurveyPause = 24 * time.Hour
)

// backOff pauses a guest that can't move on, but not beyond a time, if that is still ahead.
func (a *advance) backOff(why string, by time.Time) {
	now := a.cfg.Clock.Now()
	a.follow(a.guest.Stream, func(f *follower) {
		longest := lastPause
		if a.look.Survey != nil && len(a.look.Survey.Obstacles) > 0 {
			longest, f.failures = lastSurveyPause, max(f.failures+1, surveyPauses)
		}
		if f.retryAt = now.Add(min(longest, firstPause<<min(f.failures, 16))); by.After(now) && by.Before(f.retryAt) {
			f.retryAt = by
		}
		f.failures, f.next, f.why = f.failures+1, f.retryAt, why
		f.watch(a.guest)
	})
}

// nextRoutineRead returns when a routine read may be made. If that is now, it returns zero, and counts the read. Guests that were
// removed together would otherwise be checked in one burst every day.
func (d *Desk) nextRoutineRead(now time.Time) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Before(d.watch.routineAt) {
		return d.watch.routineAt
	}
	d.watch.routineAt = now.Add(min(10*time.Minute, 20*time.Hour/time.Duration(max(1, len(d.followers)))))
	return time.Time{}
}

// A watch is what a desk remembers of all guests in one term.
type watch struct {
	epoch     uint64 // of the term whose guests were listed
	routineAt time.Time
	listedAt  time.Time
	running   map[int]bool      // the last answer of Host.Running
	starts    map[int]time.Time // the last answer of Host.FollowStarts

	term    uint64 // in which the desk last worked
	aliveAt time.Time
	outage  bin.Outage
}

// tendGuests takes up the guests whose time has come.
func (d *Desk) tendGuests(ctx context.Context, epoch, policy uint64) error {
	errs := []error{d.listGuests(ctx, epoch)}
	d.watchHost(ctx)
	for _, stream := range d.dueGuests(policy) {
		if ctx.Err() != nil {
			break
		}
		said := d.following(stream).why
		if _, err := d.advance(ctx, epoch, stream, onTime); err != nil && err.Error() != said {
			errs = append(errs, fmt.Errorf("%s: %w", stream, err))
		}
	}
	return errors.Join(errs...)
}

// listGuests reads the guests that need care, once in a term.
func (d *Desk) listGuests(ctx context.Context, epoch uint64) error {
	d.mu.Lock()
	listed := d.watch.epoch == epoch
	d.mu.Unlock()
	if listed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	streams, err := d.cfg.Guests(ctx)
	if err != nil {
		return unavailable("the guests that wait can't be listed yet: %v", err)
	}
	for _, stream := range streams {
		d.wake(stream)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watch.epoch = epoch
	return nil
}

// dueGuests returns the guests to take up now. A new policy can move every day.
func (d *Desk) dueGuests(policy uint64) []string {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	reached := func(t time.Time) bool { return !t.IsZero() && !now.Before(t) }
	var due []string
	for stream, f := range d.followers {
		if f.woken || reached(f.next) || reached(f.witnessAt) || f.policy != policy && !f.next.IsZero() {
			f.policy = policy
			due = append(due, stream)
		}
	}
	// The longest wait comes first, so that each guest gets its turn for a routine read.
	slices.SortFunc(due, func(a, b string) int {
		return cmp.Or(d.followers[a].seenAt.Compare(d.followers[b].seenAt), cmp.Compare(a, b))
	})
	return due
}

// watchEvery is the interval between reads of the host's lists.
const watchEvery = time.Minute

// watchHost reads the lists of guests and tasks once for all guests, and wakes those that may be in use or gone. It only gives
// hints: the look at the guest decides.
func (d *Desk) watchHost(ctx context.Context) {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	due := now.Sub(d.watch.listedAt).Abs() >= watchEvery && slices.ContainsFunc(slices.Collect(maps.Values(d.followers)), func(f *follower) bool { return f.vmid != 0 })
	if due {
		d.watch.listedAt = now
	}
	d.mu.Unlock()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookNowTime)
	defer cancel()
	starts, _ := d.cfg.Host.FollowStarts(ctx) // of the nodes that have answered
	running, err := d.cfg.Host.Running(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.followers {
		if f.vmid == 0 {
			continue
		}
		// Only news counts. Otherwise a guest that the list lacks would be read every minute.
		is, there := running[f.vmid]
		was, known := d.watch.running[f.vmid]
		changed := is != was || !there && (known || d.watch.running == nil)
		if starts[f.vmid].After(d.watch.starts[f.vmid]) || err == nil && changed && !f.volume {
			f.wanted, f.woken, f.retryAt = true, true, time.Time{}
		}
	}
	if d.watch.starts == nil {
		d.watch.starts = make(map[int]time.Time)
	}
	if maps.Copy(d.watch.starts, starts); err == nil {
		d.watch.running = running
	}
}

// settled is how long after an outage the service counts as back. A crash before that makes it one long outage.
const settled = 10 * time.Minute

// noteDown notes that people can't keep guests now, although this process leads.
func (d *Desk) noteDown() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watch.term = 0
}

// lastOutage notes that this process works, and returns the last time in which it didn't. The caller has just read the ledger.
func (d *Desk) lastOutage() bin.Outage {
	now, term := d.cfg.Clock.Now().Round(0), d.cfg.Engine.Leadership() // the wall clock also counts while the machine sleeps
	d.mu.Lock()
	w := &d.watch
	if !term.Leads || term.Suspended != nil {
		w.term = 0
	} else {
		if w.term != term.Epoch || d.cfg.MaxPause > 0 && now.Sub(w.aliveAt) > d.cfg.MaxPause {
			w.outage = bin.Outage{From: w.aliveAt, Until: now}
			for _, f := range d.followers {
				f.woken = f.woken || !f.next.IsZero()
			}
		}
		w.term, w.aliveAt = term.Epoch, now
	}
	outage, works := w.outage, w.term != 0
	d.mu.Unlock()
	if works && d.cfg.NoteAlive != nil && now.Sub(outage.Until) > settled {
		d.cfg.NoteAlive(now)
	}
	return outage
}
