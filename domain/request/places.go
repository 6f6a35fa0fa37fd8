package request

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// placeHeld is the minimum time for which a request takes up a place, even if it ends earlier.
const placeHeld = time.Hour

// A place is what a desk remembers of a request, so that it needn't read all requests again and again. Decisions only
// use the ledger.
type place struct {
	caller    string
	events    int       // in the ledger, as far as known; 0 while it is being made
	looked    time.Time // when it was last checked
	until     time.Time // the place is free then, if the request has ended
	expiresAt time.Time
	waits     bool       // see [History.waits]
	next      time.Time  // the op isn't submitted earlier
	inBin     bool       // see [History.inBin]
	hasWait   bool       // see [History.hasWait]
	owner     int        // the VMID of its target's guest; 0 if there is none
	order     *bin.Order // see draftWait
	kept      bool       // see Asked
	makers    int        // calls that are making the request, or may have made it
	entered   bool       // it is the order of a guest in the recycle bin
	ended     bool
	doubtful  bool   // its op may have an end that the request lacks
	signed    bool   // it has signatures
	judged    uint64 // serial of the policy by which they are too few; 0: unknown
	said      string // why the op could not be submitted
}

// readers is the number of concurrent reads at the start of a term.
const readers = 16

// know reads the open requests once at the start of this instance's term.
func (d *Desk) know(ctx context.Context, epoch uint64) error {
	select {
	case d.counting <- struct{}{}:
		defer func() { <-d.counting }()
	case <-ctx.Done():
		return unavailable("the open requests are still being counted; nothing was done, ask again")
	}
	d.mu.Lock()
	known, entered := d.epoch == epoch, d.entered == epoch
	d.mu.Unlock()
	if !known {
		if err := d.readOpen(ctx, epoch); err != nil {
			return err
		}
	}
	if entered {
		return nil
	}
	// Before any guest moves on: a newer request may replace an order that is due.
	open := d.openWith(func(p *place) bool { return p.hasWait })
	slices.SortStableFunc(open, func(a, b op.Nonce) int { return d.remembered(a).until.Compare(d.remembered(b).until) }) // the oldest first
	for _, n := range open {
		h, err := d.load(ctx, n)
		if err == nil && h.State == StateOpen {
			_, err = d.enter(ctx, epoch, h)
		}
		if ctx.Err() != nil {
			return unavailable("the open requests are still being counted; nothing was done, ask again")
		}
		if err != nil { // the others can still go on
			d.note(n, err.Error())
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entered = epoch
	return nil
}

// knowSoon is know for callers that must also work while the list of requests is being rebuilt.
func (d *Desk) knowSoon(ctx context.Context, epoch uint64) error {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	return d.know(ctx, epoch)
}

func (d *Desk) readOpen(ctx context.Context, epoch uint64) error {
	nonces, err := d.cfg.Requests.Open(ctx)
	if err != nil {
		return unavailable("the open requests can't be listed yet: %v; nothing was done", err)
	}
	places := make(map[op.Nonce]*place, len(nonces))
	var (
		reading sync.WaitGroup
		mu      sync.Mutex // guards places and errs
		errs    []error
	)
	next := make(chan op.Nonce)
	for range readers {
		reading.Go(func() {
			for n := range next {
				h, err := Load(ctx, d.cfg.Store, n)
				mu.Lock()
				switch {
				case isCorrupt(err):
					// The others can still go on.
				case err != nil:
					errs = append(errs, err)
				case h.State == StateOpen:
					places[n] = placeOf(h)
					places[n].doubtful = true // the previous leader may have crashed before it recorded the end
				}
				mu.Unlock()
			}
		})
	}
	for _, n := range nonces {
		next <- n
	}
	close(next)
	reading.Wait()
	if len(errs) > 0 {
		return unavailable("the open requests can't be read yet: %v; nothing was done", errs[0])
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.epoch, d.places = epoch, places
	return nil
}

func placeOf(h History) *place {
	return &place{
		inBin: h.inBin(), hasWait: h.hasWait(), owner: h.Order.Target.Owner(),
		caller: h.Made.AskedBy, events: h.events(), until: h.Made.At.Add(placeHeld), waits: h.waits(), next: h.Order.NotBefore,
		expiresAt: h.Order.ExpiresAt, signed: len(h.Approvals) > 0,
	}
}

// take reserves a place for a new request, or returns an error if there is none.
func (d *Desk) take(n op.Nonce, by Caller, waits bool, now time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.places[n]; p != nil { // the call is repeated
		p.makers++
		return nil
	}
	mine, all, open := 0, 0, 0
	for n, p := range d.places {
		if p.caller == by.Name && !p.ended && !(p.inBin && p.signed) { // people have read those
			open++
		}
		if p.ended && !now.Before(p.until) {
			delete(d.places, n)
		} else if p.waits == waits {
			all++
			if p.caller == by.Name {
				mine++
			}
		}
	}
	most, key, what := d.cfg.PerCaller, "open_requests_per_caller", "requests"
	if waits {
		most, key, what = d.cfg.WaitingPerCaller, "waiting_requests_per_caller", "requests for a later day"
	}
	const how = "withdraw some, or let them end: a place is free an hour after its request was made, if that has ended"
	switch {
	case by.Agent && open >= MaxOpenOfAgent:
		return refused(reasonTooMany, "", "%s has %d open requests, and an agent may have no more: withdraw one, or wait for people to decide", by.Name, open)
	case mine >= most:
		return refused(reasonTooMany, "", "%s has %d %s, no more are allowed (limits.%s): %s", by.Name, mine, what, key, how)
	case all >= d.cfg.InAll:
		return refused(reasonTooMany, "", "there are %d %s, no more are allowed (limits.open_requests): %s", all, what, how)
	}
	d.places[n] = &place{caller: by.Name, makers: 1, until: now.Add(placeHeld), waits: waits, expiresAt: now.Add(placeHeld)}
	return nil
}

// keep updates what the desk remembers of a request.
func (d *Desk) keep(h History) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.places == nil {
		return
	}
	n := h.Made.Nonce
	p := d.places[n]
	if p == nil {
		if h.State != StateOpen {
			return
		}
		p = placeOf(h)
		d.places[n] = p
	}
	if h.events() < p.events {
		return // another call has read more
	}
	if p.events == 0 { // it was reserved before the request was made
		made := placeOf(h)
		p.waits, p.inBin, p.hasWait, p.owner = made.waits, made.inBin, made.hasWait, made.owner
	}
	p.events = h.events()
	if p.next.IsZero() {
		p.next = h.Order.NotBefore
	}
	p.expiresAt, p.ended, p.signed = h.Order.ExpiresAt, h.State != StateOpen, len(h.Approvals) > 0
	if p.judged = 0; p.ended {
		p.said = ""
	}
}

// meet reserves a place for an open request that has none. The previous leader may have recorded it after this one had read
// the open requests, and then it would never expire.
func (d *Desk) meet(h History) {
	term := d.cfg.Engine.Leadership()
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := h.Made.Nonce; h.State == StateOpen && d.places != nil && d.places[n] == nil && term.Leads && term.Epoch == d.epoch {
		d.places[n] = placeOf(h)
	}
}

// remembered returns what the desk remembers of a request; zero if there is nothing.
func (d *Desk) remembered(n op.Nonce) place {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.places[n]; p != nil {
		return *p
	}
	return place{}
}

// openWith returns the open requests whose places match.
func (d *Desk) openWith(match func(*place) bool) []op.Nonce {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all []op.Nonce
	for n, p := range d.places {
		if !p.ended && match(p) {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return all
}

// remember changes what the desk remembers of a request, if there is anything.
func (d *Desk) remember(n op.Nonce, change func(*place)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.places[n]; p != nil {
		change(p)
	}
}

// doubt makes the next Tend check a request.
func (d *Desk) doubt(n op.Nonce) { d.remember(n, func(p *place) { p.doubtful = true }) }

// later makes Tend submit an op at a certain time, and not earlier.
func (d *Desk) later(n op.Nonce, at time.Time) { d.remember(n, func(p *place) { p.next = at }) }

// lookAtAll makes Tend check every open request soon.
func (d *Desk) lookAtAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range d.places {
		p.looked = time.Time{}
	}
}

// free releases the place of a request that was not made, unless another call may have made it.
func (d *Desk) free(n op.Nonce) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.places[n]
	if p == nil || p.events > 0 {
		return
	}
	if p.makers--; p.makers <= 0 {
		delete(d.places, n)
	}
}

// tooFew notes the policy by which the signatures are too few, unless there is a new one.
func (d *Desk) tooFew(h History, policy uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := d.places[h.Made.Nonce]; p != nil && p.events == h.events() {
		p.judged, p.said = policy, ""
	}
}

// note remembers why an op could not be submitted, and reports whether the reason is new. Tend tries again.
func (d *Desk) note(n op.Nonce, said string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.places[n]
	if p == nil {
		return said != ""
	}
	news := said != "" && said != p.said
	p.judged, p.said = 0, said
	return news
}

func (d *Desk) position() eventstore.Position { return eventstore.Position(d.newest.Load()) }

func isCorrupt(err error) bool {
	var corrupt *op.CorruptStreamError
	return errors.As(err, &corrupt)
}
