package leader

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
)

// The mark must also cover the events that this engine hasn't appended, such as a freeze, or a void at another instance. Otherwise a
// restore could lose such a cancellation unnoticed. So every instance reads to the ledger's end, and saves that mark.

const (
	saveMarkEvery = time.Second // while this instance leads
	// followEvery is the time between two reads of the ledger's end.
	followEvery = 3 * time.Second
)

// KeepMark keeps the mark up to date during a whole term. It runs apart from CheckHost, so that a silent host doesn't delay it.
func (e *Elector) KeepMark(t *Term) {
	// The host may yet show that this is an old copy, whose events must stay out of the mark.
	select {
	case <-t.HostAsked():
	case <-t.Context().Done():
		return
	}

	for waited := followEvery; ; waited += saveMarkEvery {
		if waited >= followEvery {
			e.follow(t.Context())
			waited = 0
		}

		e.cfg.Detector.SaveMark()
		if e.cfg.Clock.Wait(t.Context(), saveMarkEvery) != nil {
			return
		}
	}
}

// waitAndKeepMark is a standby's wait between two checks of the leader. Slow reads count towards it, or they would delay a takeover.
func (e *Elector) waitAndKeepMark(d time.Duration) error {
	end := e.cfg.Clock.Now().Add(d)
	for left := d; left > 0; left = min(left-followEvery, end.Sub(e.cfg.Clock.Now())) {
		if err := e.waitToTryAgain(e.stopping, min(left, followEvery)); err != nil {
			return err
		}

		e.follow(e.stopping)
		e.cfg.Detector.SaveMark()
	}
	return nil
}

// SaveLastMark saves the mark of the ledger's end, after Run has returned.
func (e *Elector) SaveLastMark(ctx context.Context) {
	e.follow(context.WithoutCancel(ctx))
	e.cfg.Detector.SaveMark() //nolint:contextcheck // even if ctx has ended
}

// follow advances the mark to the ledger's end.
func (e *Elector) follow(ctx context.Context) {
	d := e.cfg.Detector
	d.mu.Lock()
	newest := d.newest
	compared := d.compared
	d.mu.Unlock()
	if !compared || newest.Ledger == "" || d.cfg.Suspension.MayBeOldCopy() {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, followEvery)
	defer cancel()

	// If the ledger was restored, the mark must stay as a witness. The cause may also be an old read, so only compareWithMark halts.
	if d.findMarked(ctx, newest) != nil {
		return
	}

	e.mu.Lock()
	position := max(e.followed, newest.Position)
	e.mu.Unlock()

	found := ledgerEnd{mark: newest}
	for rec, err := range d.cfg.Store.ReadAll(ctx, cursorAfter(position), eventstore.Filter{}) {
		if err != nil {
			break // the next read continues here
		}
		found.include(rec)
		position = rec.Position
	}

	e.mu.Lock()
	e.followed = position
	if e.term != nil { // a standby's clock is unchecked, and a time in the future would stop the leader's launches
		found.at = time.Time{}
	}
	e.mu.Unlock()

	d.advance(found)
}
