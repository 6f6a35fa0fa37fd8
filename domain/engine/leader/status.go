package leader

import "context"

// NotLeading is why a standby does nothing.
const NotLeading = "another instance leads: only that one claims and launches"

// AwaitTerm returns the present term. If this instance is about to take over, it waits for that. If another
// one leads, or launching is suspended, it returns why there is no term.
func (e *Elector) AwaitTerm(ctx context.Context) (t *Term, why string) {
	for {
		// Before the checks, so that a reason that comes up after them wakes us.
		changed := e.cfg.Suspension.changed()
		e.mu.Lock()
		t, began, standby := e.term, e.began, e.standby
		e.mu.Unlock()
		if t != nil {
			return t, ""
		}
		if err := e.cfg.Suspension.Suspended(); err != nil {
			return nil, "launching is stopped: " + err.Error()
		}
		if standby {
			return nil, NotLeading
		}
		select {
		case <-began:
		case <-changed:
		case <-ctx.Done():
			return nil, "this instance is still starting"
		}
	}
}

// TermOf returns the term of an epoch if it is the present one.
func (e *Elector) TermOf(epoch uint64) *Term {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term == nil || e.term.Epoch() != epoch {
		return nil
	}
	return e.term
}

// ReadyTerm returns the present term if it is ready.
func (e *Elector) ReadyTerm() *Term {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term == nil || !e.term.IsReady() {
		return nil
	}
	return e.term
}

// Epoch returns the epoch of the present term, or 0.
func (e *Elector) Epoch() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.term == nil {
		return 0
	}
	return e.term.Epoch()
}

// Ready returns the Ready channel of the present term or, on a standby, of the next one.
func (e *Elector) Ready() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ready
}
