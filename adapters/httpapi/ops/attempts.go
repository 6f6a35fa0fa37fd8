package ops

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// An Attempt is one try of an op, from its claim to its end on record.
type Attempt struct {
	Attempt int       `json:"attempt" doc:"Its number, from 1."`
	Outcome string    `json:"outcome" enum:"in-flight,succeeded,failed"`
	Began   time.Time `json:"began" doc:"When it was claimed."`
	Ended   time.Time `json:"ended,omitzero" doc:"When writ recorded its end. After a crash, that can be long after the task has ended."`
	Seconds *float64  `json:"seconds,omitzero" nullable:"false" doc:"The time between the two. Omitted while the attempt is in flight."`

	Recovered bool `json:"recovered,omitzero" doc:"It was finished after a restart or takeover."`
}

// noteAttempt updates the attempts after the op has accepted an event.
func (b *Op) noteAttempt(o *op.Op, eventType string) {
	switch eventType {
	case op.TypeStarted:
		b.Attempts = append(b.Attempts, Attempt{Attempt: o.Attempt, Outcome: stateInFlight, Began: o.Started.At.UTC()})
		b.Attempts = b.Attempts[max(0, len(b.Attempts)-maxEvents):]
	case op.TypeSucceeded:
		b.endAttempt(o, o.Succeeded.Header)
	case op.TypeFailed:
		b.endAttempt(o, o.Failed.Header)
	}
}

func (b *Op) endAttempt(o *op.Op, end op.Header) {
	last := &b.Attempts[len(b.Attempts)-1] // the state machine accepts no end without a start
	last.Outcome = stateName(o.State)
	last.Ended = end.At.UTC()
	last.Seconds = new(end.At.Sub(last.Began).Seconds())
	last.Recovered = end.InLaterTermThan(o.Started.Header)
}
