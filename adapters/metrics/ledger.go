package metrics

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

// Store wraps the engine's ledger to time appends and count the recorded events.
func (m *Metrics) Store(s eventstore.Store) eventstore.Store { return &store{s, m} }

type store struct {
	eventstore.Store

	m *Metrics
}

// Append implements [eventstore.Appender].
func (s *store) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	began := s.m.now()
	done, err := s.Store.Append(ctx, stream, expected, events...)
	ended := s.m.now()
	s.m.appends.WithLabelValues(outcome(err)).Observe(ended.Sub(began).Seconds())
	// An append with an unknown outcome is retried. Count it once, when its result is definite.
	if err == nil {
		s.m.newest.advance(appended{stream, done.Position, ended})
		for _, e := range events {
			s.count(ctx, e.Type, e.Data)
		}
	}
	return done, err
}

func outcome(err error) string {
	var wrong *eventstore.WrongRevisionError
	switch {
	case err == nil:
		return "ok"
	case errors.As(err, &wrong):
		return "lost"
	case eventstore.Definite(err):
		return "invalid"
	}
	return "unknown"
}

// count counts a recorded event. Events that can't be decoded are skipped.
func (s *store) count(ctx context.Context, typ string, data []byte) {
	m := s.m
	switch typ {
	case op.TypeRefused:
		var r op.Refused
		if op.Unmarshal(data, &r) == nil {
			m.refusals.WithLabelValues(r.Reason).Inc()
		}
		return
	case op.TypeRefusalsCounted:
		var r op.RefusalsCounted
		if op.Unmarshal(data, &r) == nil {
			for reason, n := range r.ByReason {
				m.refusals.WithLabelValues(reason).Add(float64(max(0, n)))
			}
		}
		return
	case op.TypeContested:
		m.contested.Inc()
		m.lateCall.note(m.now())
		return
	case outside.TypeDestroyed:
		var d outside.Destroyed
		if op.Unmarshal(data, &d) == nil && !d.Expected {
			m.bypassed.Inc()
			m.bypass.note(m.now())
		}
		return
	case op.TypeLaunching, op.TypeTaskRunning, op.TypeFenced, op.TypeFenceReleased:
		return // these have no metric
	}

	e, err := op.Decode(typ, data)
	if err != nil {
		return
	}

	class := string(op.HeaderOf(e).Class)
	switch e := e.(type) {
	case *op.Started:
		m.started.WithLabelValues(class).Inc()
		m.claims.Store(e.OpID, e.At)
	case *op.Succeeded:
		m.ended.WithLabelValues(class, "succeeded", "", string(op.EffectDone)).Inc()
		s.timeAttempt(ctx, e.Header, "succeeded")
	case *op.Failed:
		m.ended.WithLabelValues(class, "failed", string(e.Kind), string(e.Effect)).Inc()
		s.timeAttempt(ctx, e.Header, "failed")
	case *op.Voided:
		m.ended.WithLabelValues(class, "voided", "", "").Inc()
	}
}

// newest holds the newest event that this process has recorded in each category of streams, such as op.
type newest struct {
	mu         sync.Mutex // guards byCategory
	byCategory map[string]appended
}

type appended struct {
	stream   eventstore.StreamID
	position eventstore.Position
	at       time.Time
}

// advance accepts appends in any order, because they complete concurrently.
func (n *newest) advance(e appended) {
	category, _, _ := strings.Cut(string(e.stream), "-")
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byCategory == nil {
		n.byCategory = make(map[string]appended)
	}
	if e.position >= n.byCategory[category].position {
		n.byCategory[category] = e
	}
}

func (n *newest) in(streams eventstore.Filter) (last appended) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range n.byCategory {
		if streams.Passes(e.stream) && e.position >= last.position {
			last = e
		}
	}
	return last
}
