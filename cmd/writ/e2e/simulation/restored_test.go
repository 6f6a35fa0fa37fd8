package simulation_test

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
)

// restore replaces the ledger by a backup while guests wait. Often it is the newest one, and everything continues. Otherwise people
// accept that events are missing.
func (r *requests) restore() {
	s, d := r.sim, &r.sim.rng
	now := s.newest()
	if s.calm || now.records == 0 {
		return
	}
	records := now.records
	if d.per1000(500) {
		records -= d.upTo(1 + records/2)
	}
	next := r.cut(records)
	if records < now.records {
		s.after(d.between(time.Minute, 2*time.Minute), func() { s.acceptRollback(next) })
	}
}

// loseKeep restores a backup from just before a keep, together with the high-water mark. Only the host can reveal that, and people
// take hours to notice.
func (r *requests) loseKeep(stream string, revision uint64) {
	s := r.sim
	if !r.losesKeep || s.calm {
		return
	}
	r.losesKeep = false
	for e, err := range s.newest().memory.ReadStream(context.Background(), eventstore.StreamID(stream), eventstore.Revision(revision)) {
		noError(err)
		r.reached("keeps lost with the ledger")
		next := r.cut(int(e.Position) - 1 - s.rng.upTo(3))
		next.forget()
		s.after(min(r.undo/4, s.start.Add(r.undo*3/2).Sub(s.now())), func() { s.acceptRollback(next) })
		return
	}
}

// cut restarts all instances on a copy with the first events of the ledger.
func (r *requests) cut(records int) *copyOf {
	s, now := r.sim, r.sim.newest()
	for _, o := range r.all {
		o.lost, o.ended, o.binding = true, false, false // recorded is called again for what the backup has
	}
	next := r.copy(func() *copyOf { return now.branch(len(s.copies), records) })
	s.figures.Events["ledgers copied"]++
	s.tell("the ledger is restored with", strconv.Itoa(records), "of", strconv.Itoa(now.records), "events")
	r.stir()
	s.use(next)
	return next
}

// forgotten reports whether the restored ledger doesn't know why a guest is in the recycle bin. The guest stays there, and isn't
// listed.
func (r *requests) forgotten(g *guestRecord) bool {
	return slices.ContainsFunc(r.all, func(o *opRequest) bool { return o.lost && o.guest == g && o.doc.SetAside != "" })
}

// upgrade replaces the ledger by one as version 7bebeb9 leaves it: guests wait, but have no streams, and keeps have left no trace.
func (r *requests) upgrade() {
	s := r.sim
	now := s.newest()
	if s.calm || now.records == 0 {
		return
	}
	for _, i := range s.instances {
		if i.up != nil {
			s.fall(i)
		}
		i.aliveAt = time.Time{}
	}
	for _, g := range r.guests {
		g.keep, g.wait, g.watched, g.changedAt = keepRecord{}, keepRecord{}, false, time.Time{}
	}
	for _, o := range r.all {
		o.told, o.began = time.Time{}, 0
		if state := r.stateOf(o.vmid); state.request == o.nonce && state.state == "waiting" {
			o.old = true
			r.reached("guests waiting in an old ledger")
		}
	}
	next := r.copy(func() *copyOf { return now.without(len(s.copies), bin.IsStream) })
	next.forget()
	r.old = false
	s.tell("the ledger is one of an older version")
	r.stir()
	s.use(next)
}

// copy makes a copy the newest one. Its events are recorded again, but nothing happens again.
func (r *requests) copy(branch func() *copyOf) *copyOf {
	clear(r.states)
	clear(r.cleaning.voided)
	r.copying = true
	next := branch()
	r.copying = false
	r.sim.copies = append(r.sim.copies, next)
	return next
}
