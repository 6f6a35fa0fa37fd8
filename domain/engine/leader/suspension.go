package leader

import (
	"errors"
	"log/slog"
	"sync"

	"github.com/writ-pve/writ/domain/journal"
)

// A Cause is why launching is stopped. The gravest ones come first.
type Cause uint8

// The causes.
const (
	// These last until people restart the service:

	OtherCopy   Cause = iota + 1 // the host remembers an attempt that the ledger lacks
	OldLedger                    // the ledger is an old copy, or was moved
	NewerFormat                  // a newer program has raised the ledger's format
	Usurped                      // another instance uses a store that should be ours alone

	// These can pass:

	MaybeOtherCopy // ReportOtherCopy, unless it turns out to be a successor's attempt
	HostNotAsked   // the host's credentials could not be read
	ClockBehind    // the clock is behind the newest event
	ClockSkew      // the clock disagrees with the host's
	HostFull       // the host has no room for more credentials
)

// needsRestart reports whether a cause lasts until the service is restarted.
func (c Cause) needsRestart() bool { return c <= Usurped }

// A Suspension stops launching while there is a cause. Its methods may be called concurrently.
type Suspension struct {
	log *slog.Logger

	mu      sync.Mutex // guards the two below
	reasons map[Cause]error
	wake    chan struct{} // closed and replaced when a reason comes up
}

// NewSuspension returns a suspension without a cause.
func NewSuspension(log *slog.Logger) *Suspension {
	return &Suspension{log: log, reasons: make(map[Cause]error), wake: make(chan struct{})}
}

// An expectedError is a reason that is normal for a while, such as a host that is still booting.
type expectedError struct{ error }

func (e expectedError) Unwrap() error { return e.error }

// IsExpected reports whether a reason for a suspension is still too young for an alarm.
func IsExpected(why error) bool {
	_, expected := errors.AsType[expectedError](why)
	return expected
}

// Suspend stops launching. It raises an alarm once for each cause, unless the reason is expected.
func (s *Suspension) Suspend(c Cause, why error) {
	s.mu.Lock()
	before, had := s.reasons[c]
	if !had || !c.needsRestart() {
		s.reasons[c] = why
	}
	close(s.wake)
	s.wake = make(chan struct{})
	s.mu.Unlock()

	switch {
	case IsExpected(why), had && !IsExpected(before):
	case c.needsRestart():
		journal.Alarm(s.log, "launching is stopped until a person has looked and the service is started again", "err", why)
	default:
		journal.Alarm(s.log, "launching is stopped for as long as this lasts", "err", why)
	}
}

// resume ends a cause.
func (s *Suspension) resume(c Cause) {
	s.mu.Lock()
	why, had := s.reasons[c]
	delete(s.reasons, c)
	s.mu.Unlock()

	if had {
		s.log.Info("launching is no longer stopped for this", "was", why)
	}
}

// Suspended returns the gravest reason, or nil. If launching resumes automatically, the error is a [TemporaryError].
func (s *Suspension) Suspended() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	for c := OtherCopy; c <= HostFull; c++ {
		switch err := s.reasons[c]; {
		case err == nil:
		case c.needsRestart():
			return err
		default:
			return &TemporaryError{why: err, cause: c}
		}
	}
	return nil
}

// A TemporaryError is a reason that needs no restart.
type TemporaryError struct {
	why   error
	cause Cause
}

// Cause stays the same while the suspension lasts, unlike the text, which may name the time.
func (e *TemporaryError) Cause() Cause { return e.cause }

func (e *TemporaryError) Error() string { return e.why.Error() }

func (e *TemporaryError) Unwrap() error { return e.why }

// reasonFor returns the reason for one cause, or nil.
func (s *Suspension) reasonFor(c Cause) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reasons[c]
}

// Any reports whether any of these causes is present.
func (s *Suspension) Any(causes ...Cause) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, c := range causes {
		if s.reasons[c] != nil {
			return true
		}
	}
	return false
}

// MayBeOldCopy reports whether a newer copy of the ledger may exist.
func (s *Suspension) MayBeOldCopy() bool {
	return s.Any(OldLedger, OtherCopy, Usurped, MaybeOtherCopy, HostNotAsked)
}

// barsLedger reports whether this instance must neither lead nor report itself on this ledger.
func (s *Suspension) barsLedger() bool { return s.Any(OldLedger, NewerFormat) }

// changed is closed when the next reason comes up. Call it before you check for one.
func (s *Suspension) changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.wake
}

// AnyBut reports whether any other cause is present.
func (s *Suspension) AnyBut(c Cause) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	for other := range s.reasons {
		if other != c {
			return true
		}
	}
	return false
}
