//go:build slow || long

package simulation_test

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
)

// restoreBackup replaces the ledger by a backup while guests wait. Often it is the newest one, and everything continues.
// Otherwise people accept that events are missing.
func (r *requests) restoreBackup() {
	s, d := r.sim, &r.sim.rng
	ledger := s.newest()
	if s.calm || ledger.records == 0 {
		return
	}
	records := ledger.records
	if d.per1000(500) {
		records -= d.upTo(1 + records/2)
	}
	next := r.restartOnFirstEvents(records)
	if records < ledger.records {
		s.after(d.between(time.Minute, 2*time.Minute), func() { s.acceptRollback(next) })
	}
}

// restoreBeforeKeep restores a backup from just before a keep, together with the high-water mark. Only the host can reveal that,
// and people take hours to notice.
func (r *requests) restoreBeforeKeep(stream string, revision uint64) {
	s := r.sim
	if !r.losesKeep || s.calm {
		return
	}
	r.losesKeep = false
	for e, err := range s.newest().memory.ReadStream(context.Background(), eventstore.StreamID(stream), eventstore.Revision(revision)) {
		noError(err)
		r.reached("keeps lost with the ledger")
		next := r.restartOnFirstEvents(int(e.Position) - 1 - s.rng.upTo(3))
		next.rollBackMarks()
		s.after(min(r.undo/4, s.start.Add(r.undo*3/2).Sub(s.now())), func() { s.acceptRollback(next) })
		return
	}
}

// restartOnFirstEvents restarts all instances on a copy with the first events of the ledger.
func (r *requests) restartOnFirstEvents(records int) *copyOf {
	s, ledger := r.sim, r.sim.newest()
	isOrder := func(o *opRequest) bool { return r.stateOf(o.vmid).request == o.nonce }
	var orders []*opRequest
	for _, o := range r.all {
		if isOrder(o) {
			orders = append(orders, o)
		}
		// Each request counts as lost, until the copy's events are recorded again.
		o.lost, o.ended, o.binding = true, false, false
	}
	next := r.addCopy(func() *copyOf { return ledger.branch(len(s.copies), records) })
	for _, o := range orders {
		o.lostWait = o.lostWait || !isOrder(o)
	}

	s.figures.Events["ledgers copied"]++
	s.tell("the ledger is restored with", strconv.Itoa(records), "of", strconv.Itoa(ledger.records), "events")
	r.keepAwake()
	s.restartOn(next)
	return next
}

// hasLostRemoval reports whether the restored ledger doesn't know why a guest is in the recycle bin. The guest stays there, and
// isn't listed.
func (r *requests) hasLostRemoval(g *guestRecord) bool {
	return slices.ContainsFunc(r.all, func(o *opRequest) bool { return (o.lost || o.lostWait) && o.guest == g && o.doc.SetAside != "" })
}

// useLedgerOfOldVersion replaces the ledger by one as version 7bebeb9 leaves it: guests wait, but have no streams, and keeps
// have left no trace.
func (r *requests) useLedgerOfOldVersion() {
	s := r.sim
	ledger := s.newest()
	if s.calm || ledger.records == 0 {
		return
	}
	for _, i := range s.instances {
		if i.up != nil {
			s.crash(i)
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
	next := r.addCopy(func() *copyOf { return ledger.without(len(s.copies), bin.IsStream) })
	next.rollBackMarks()
	r.old = false
	s.tell("the ledger is one of an older version")
	r.keepAwake()
	s.restartOn(next)
}

// addCopy makes a copy the newest one. Its events are recorded again, but nothing happens again.
func (r *requests) addCopy(branch func() *copyOf) *copyOf {
	clear(r.states)
	clear(r.cleaning.voided)
	r.copying = true
	next := branch()
	r.copying = false
	r.sim.copies = append(r.sim.copies, next)
	return next
}
