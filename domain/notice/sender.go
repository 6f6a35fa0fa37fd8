package notice

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// How notices are sent.
const (
	firstPause = time.Second
	maxPause   = 5 * time.Minute
	// giveUpAfter is the age at which a notice is given up. An older one is tried once.
	giveUpAfter = 24 * time.Hour
	// readEvery is the number of events without a notice after which the progress is recorded.
	// The next leader reads at most that many again.
	readEvery = 10_000
	// checkpointEvents is about how many events of other streams a store has searched for one checkpoint.
	checkpointEvents = 256
	// lookEvery is how often Config.Now is called.
	lookEvery = 5 * time.Second
	// remembered is the number of newest notices that a new leader knows not to send again.
	remembered = 1000
	// maxRetryWait is how long an old notice may wait for a recipient that asks for time. After an
	// outage many are old, and the first of them can exceed its rate limit.
	maxRetryWait = time.Hour
)

// An Observer collects metrics. Its methods must return at once.
type Observer interface {
	NoticeSent(recipient string)
	NoticeGivenUp(recipient string)
	// NoticeWaits reports when a recipient became unreachable, or zero if it is reachable.
	NoticeWaits(recipient string, since time.Time)
}

// Config is what a Sender needs.
type Config struct {
	Store      eventstore.Store
	Recipients []Recipient
	// Page is the address of the web page that notices link to; empty: there is none.
	Page string
	// Make returns the notice of an event, if there is one and it still matters, or nil.
	Make func(ctx context.Context, e eventstore.Recorded) (*Notice, error)
	// MakeStep is like Make, but returns the notices of [OfStep], [OfDecline] and [OfPastRequest]. A recipient that wants such a
	// notice gets it in place of the one from Make. Optional.
	MakeStep func(ctx context.Context, e eventstore.Recorded) (*Notice, error)
	// Status reads the status of an order. Optional.
	Status func(ctx context.Context, by request.Caller, n op.Nonce) (request.Status, error)
	// Bin lists the recycle bin, for [OfRecycled]. Optional.
	Bin func(ctx context.Context, by request.Caller) (all []request.Recycled, unreadable int, _ error)
	// End returns the end of the ledger.
	End func(ctx context.Context) (eventstore.Cursor, error)
	// Streams selects the events for Make.
	Streams eventstore.Filter
	// Now returns notices of the present state. Each is sent once.
	Now func(ctx context.Context) []Notice
	// Started is when the service started. Notices of earlier events say when they happened. Optional.
	Started time.Time
	// Tracker says when the cause of an alarm is gone. If it is nil, no all-clears are sent.
	Tracker  *attention.Tracker
	Clock    journal.Clock
	Observer Observer
	Log      *slog.Logger
}

// A Sender sends notices to all recipients, independently of each other.
type Sender struct {
	cfg        Config
	unrecorded map[string]Notice                    // the newest notice that SendUnrecorded has sent, by recipient
	readers    map[string]journal.Updater[progress] // for Losses, by recipient
	finishing  chan struct{}                        // closed by Finish
	finished   chan struct{}                        // has an element once Run has nothing left to send
}

// NewSender returns a sender; Run starts it.
func NewSender(cfg Config) *Sender {
	s := &Sender{cfg: cfg, unrecorded: make(map[string]Notice), readers: make(map[string]journal.Updater[progress])}
	s.finishing, s.finished = make(chan struct{}), make(chan struct{}, 1)
	for _, r := range cfg.Recipients {
		s.readers[r.Name] = journal.New(cfg.Store, cfg.Clock, progressOf(r.Name))
	}
	return s
}

// Run sends notices until ctx ends. Only the leader should call it: two senders may send a
// notice twice.
func (s *Sender) Run(ctx context.Context) {
	// Record the position of each recipient that follows another one, before that other recipient moves on.
	for _, r := range s.cfg.Recipients {
		for r.Follows != "" && newDelivery(s.cfg, r).resume(ctx) != nil && s.cfg.Clock.Wait(ctx, firstPause) == nil {
		}
	}
	var all sync.WaitGroup
	for _, r := range s.cfg.Recipients {
		all.Go(func() {
			for pause := firstPause; ctx.Err() == nil; pause = min(2*pause, maxPause) {
				err := newDelivery(s.cfg, r).run(ctx, s.finishing)
				if errors.Is(err, errFinished) || ctx.Err() != nil || s.cfg.Clock.Wait(ctx, pause) != nil {
					return
				}
				s.cfg.Log.Warn("notices are delayed, trying again", "recipient", r.Name, "err", err)
			}
		})
	}
	all.Wait()
	if ctx.Err() == nil && len(s.finished) == 0 {
		s.finished <- struct{}{}
	}
}

var errFinished = errors.New("all notices were sent")

// Finish makes Run send the remaining notices without the pause for batches, and then return. It waits for that until ctx ends. It may
// only be called once.
func (s *Sender) Finish(ctx context.Context) error {
	close(s.finishing)
	select {
	case <-s.finished:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A delivery sends the notices of one recipient during one term of the leader.
type delivery struct {
	cfg     Config
	to      Recipient
	journal journal.Updater[progress]
	after   eventstore.Cursor  // all notices up to here were sent or given up
	done    map[string]bool    // see progress
	unsaved int                // events read since the progress was last recorded
	reading *eventstore.Cursor // after the event that is being handled; nil if there is none
	held    heldBatches
	alarms  alarmLog // see progress
	probe   lossProbe

	binReadAt time.Time // only for pollState while it runs, like binPause
	binPause  time.Duration
	shortWait atomic.Bool // a short wait has begun since the recycle bin was read
}

func newDelivery(cfg Config, to Recipient) *delivery {
	return &delivery{cfg: cfg, to: to, journal: journal.New(cfg.Store, cfg.Clock, progressOf(to.Name))}
}

// An item is an event of the ledger, or the notices of the present state, of which there may be none.
type item struct {
	event *eventstore.Recorded
	at    eventstore.Cursor
	now   []Notice
}

func (d *delivery) run(ctx context.Context, finishing <-chan struct{}) error {
	if err := d.resume(ctx); err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	items := make(chan item)
	var parts sync.WaitGroup
	defer parts.Wait()
	defer cancel()

	ended := make(chan error, 1)
	reading, cancelReads := context.WithCancel(ctx)
	defer cancelReads()
	parts.Go(func() { ended <- d.follow(reading, items) })
	parts.Go(func() { d.pollState(reading, items) })

	for {
		select {
		case i := <-items:
			if err := d.handle(ctx, i); err != nil {
				return err
			}
		case <-d.held.quiet:
			if err := d.sendHeld(ctx); err != nil {
				return err
			}
		case <-finishing:
			cancelReads()
			parts.Wait()
			return cmp.Or(d.sendRemaining(ctx), errFinished)
		case err := <-ended:
			return err
		}
	}
}

// sendRemaining reads the ledger itself, because a subscription may lag behind its end.
func (d *delivery) sendRemaining(ctx context.Context) error {
	for e, err := range d.cfg.Store.ReadAll(ctx, *cmp.Or(d.held.upTo, &d.after), d.cfg.Streams) {
		if err == nil {
			err = d.handle(ctx, item{event: &e, at: eventstore.After(e.Position)})
		}
		if err != nil {
			return err
		}
	}
	// The recycle bin comes last, because a large one may take longer to read than Finish waits.
	d.binPause = 0
	for _, read := range []func(context.Context) []Notice{d.cfg.Now, d.readBin} {
		if err := d.handleState(ctx, read(ctx)); err != nil {
			return err
		}
		if err := d.sendHeld(ctx); err != nil {
			return err
		}
	}
	return nil
}

// resume reads the recipient's progress. A new recipient starts at the end of the ledger.
func (d *delivery) resume(ctx context.Context) error {
	p, err := d.journal.Read(ctx)
	if err == nil && p.newest == nil && d.to.Follows != "" {
		p, err = journal.New(d.cfg.Store, d.cfg.Clock, progressOf(d.to.Follows)).Read(ctx)
	}
	if err != nil {
		return err
	}
	d.done, d.alarms, d.probe = p.done, p.alarms, lossProbe{lost: p.lost != nil}
	if p.newest == nil {
		d.after, err = d.cfg.End(ctx)
	} else if p.newest.After != nil {
		d.after = eventstore.After(eventstore.Position(*p.newest.After))
	}
	if err == nil && (p.newest == nil || p.newest.Recipient != d.to.Name) {
		return d.save(ctx, Handled{})
	}
	return err
}

// follow sends the events of the ledger to items.
func (d *delivery) follow(ctx context.Context, items chan<- item) error {
	for n, err := range d.cfg.Store.Subscribe(ctx, d.after, d.cfg.Streams) {
		if err != nil {
			return err
		}
		i := item{at: n.At}
		if n.Kind == eventstore.NewEvent {
			i.event = &n.Event
			if beginsShortWait(n.Event) {
				d.shortWait.Store(true)
			}
		}
		select {
		case items <- i:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return ctx.Err()
}

// pollState regularly sends the notices of the present state to items.
func (d *delivery) pollState(ctx context.Context, items chan<- item) {
	for {
		select {
		case items <- item{now: append([]Notice{}, slices.Concat(d.cfg.Now(ctx), d.readBin(ctx))...)}:
		case <-ctx.Done():
			return
		}
		if d.cfg.Clock.Wait(ctx, lookEvery) != nil {
			return
		}
	}
}

func (d *delivery) handle(ctx context.Context, i item) error {
	if i.now != nil {
		return d.handleState(ctx, i.now)
	}
	d.reading = &i.at
	defer func() { d.reading = nil }()
	if i.event != nil {
		if err := d.sendOrHold(ctx, func(ctx context.Context) (*Notice, error) { return d.datedNoticeOf(ctx, *i.event) }); err != nil {
			return err
		}
		d.unsaved++
	} else {
		d.unsaved += checkpointEvents
	}
	if d.held.ids != nil {
		d.held.upTo = &i.at
		return nil
	}
	d.after = i.at
	if d.unsaved >= readEvery {
		return d.save(ctx, Handled{})
	}
	return nil
}

// handleState sends the notices of the present state, and those that follow from what the recipient has got.
func (d *delivery) handleState(ctx context.Context, all []Notice) error {
	for i := range all {
		all[i].ID = d.alarms.idOf(all[i].ID)
	}
	single, err := d.sendBursts(ctx, all)
	if err != nil {
		return err
	}
	now := d.cfg.Clock.Now()
	for _, n := range slices.Concat(d.probe.due(now), single, d.alarms.allClears(d.cfg.Tracker, now)) {
		if err := d.sendOrHold(ctx, func(context.Context) (*Notice, error) { return &n, nil }); err != nil {
			return err
		}
	}
	return nil
}

// send tries to send notices as one until the recipient accepts or refuses it, or it is a day old. It
// rebuilds them for each try, as they may no longer matter.
func (d *delivery) send(ctx context.Context, makers ...builder) error {
	began := d.cfg.Clock.Now()
	defer d.cfg.Observer.NoticeWaits(d.to.Name, time.Time{})

	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		wait := pause
		all, err := d.build(ctx, makers)
		if err == nil && len(all) == 0 {
			return nil
		}

		if err == nil {
			n := merge(all)
			err = d.to.Send(WithLongTimeout(ctx), n, d.cfg.Page)
			var refused *RefusedError
			var later *LaterError
			now := d.cfg.Clock.Now()
			old := now.Sub(n.At) >= giveUpAfter
			if errors.As(err, &later) {
				old = old && now.Sub(began) >= maxRetryWait
				wait = max(firstPause, min(later.Wait, giveUpAfter))
			}

			switch {
			case err == nil:
				d.cfg.Observer.NoticeSent(d.to.Name)
				// If the process ends before this, the notice is sent again.
				return d.recordHandled(ctx, all, op.Obstacle{})
			case ctx.Err() != nil:
				return ctx.Err()
			case errors.As(err, &refused) || old:
				d.cfg.Log.Error("gave up a notice", "recipient", d.to.Name, "notice", plainID(n.ID), "err", err)
				d.cfg.Observer.NoticeGivenUp(d.to.Name)
				return d.recordHandled(ctx, all, op.Because(text.Shorten(err.Error(), 300)))
			}
		}

		d.cfg.Observer.NoticeWaits(d.to.Name, began)
		d.cfg.Log.Warn("can't send a notice, trying again", "recipient", d.to.Name, "err", err)
		if err := d.cfg.Clock.Wait(ctx, wait); err != nil {
			return err
		}
	}
}

// recordHandled records that notices were sent, or why they were given up.
func (d *delivery) recordHandled(ctx context.Context, all []Notice, why op.Obstacle) error {
	if d.reading != nil && d.held.ids == nil {
		d.after = *d.reading // the record covers the notice's own event
	}
	d.probe = lossProbe{lost: why.Exists(), triedAt: d.cfg.Clock.Now()}
	for _, n := range all {
		if err := d.save(ctx, Handled{ID: plainID(n.ID), Kind: n.Kind, Why: why.String()}); err != nil {
			return err
		}
	}
	return nil
}

// save records the recipient's progress.
func (d *delivery) save(ctx context.Context, h Handled) error {
	h.Recipient = d.to.Name
	err := saveProgress(ctx, d.journal, d.cfg.Clock, d.after, h)
	if err == nil {
		d.unsaved = 0
	}
	return err
}

func saveProgress(ctx context.Context, j journal.Updater[progress], clock journal.Clock, after eventstore.Cursor, h Handled) error {
	h.At = clock.Now().UTC()
	if p, ok := after.Position(); ok {
		h.After = new(uint64(p))
	}
	_, err := j.Update(ctx, func(progress) (journal.Event, error) { return h, nil })
	return err
}
