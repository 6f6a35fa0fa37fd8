package metrics

import (
	"net/http"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// failures has the effects with which the engine records each kind of failure.
var failures = map[op.FailureKind][]op.Effect{
	op.KindRefused:      {op.EffectNone},
	op.KindPrecondition: {op.EffectNone},
	op.KindNoExecutor:   {op.EffectNone},
	op.KindInterrupted:  {op.EffectNone},
	op.KindRejected:     {op.EffectNone, op.EffectPartial},
	op.KindNotExecuted:  {op.EffectNone},
	op.KindTaskFailed:   {op.EffectNone, op.EffectPartial, op.EffectUnknown},
	op.KindResolved:     {op.EffectNone, op.EffectPartial, op.EffectUnknown},
	op.KindGone:         nil,
}

// startAtZero creates the series of rare events. Prometheus sees no increase in a series that begins at 1.
func (m *Metrics) startAtZero() {
	for _, c := range op.Classes() {
		class := string(c)
		m.started.WithLabelValues(class)
		m.attempts.WithLabelValues(class, "succeeded")
		m.attempts.WithLabelValues(class, "failed")
		m.ended.WithLabelValues(class, "succeeded", "", string(op.EffectDone))
		m.ended.WithLabelValues(class, "voided", "", "")
		for kind, effects := range failures {
			for _, effect := range effects {
				m.ended.WithLabelValues(class, "failed", string(kind), string(effect))
			}
		}
	}

	for _, reason := range gate.Reasons() {
		if allows := reason == gate.Benign || reason == gate.Signed || reason == gate.Standing; !allows {
			m.refusals.WithLabelValues(string(reason))
		}
	}

	for _, call := range []string{callFacts, callTask, callObserve, callLaunch, callFind, callFence, callProbe} {
		for _, kind := range []string{"other-copy", "definite", "cancelled", "timeout", "unreachable", "other"} {
			m.hostErrors.WithLabelValues(call, kind)
		}
	}

	for _, outcome := range []string{"ok", "lost", "invalid", "unknown"} {
		m.appends.WithLabelValues(outcome)
	}
	for _, why := range []string{"gone", "slow", "stopping", "unauthorized", "unavailable"} {
		m.left.WithLabelValues(why)
	}

	// A client can get any status. These are the usual ones.
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete} {
		for _, status := range []string{"200", "400", "401", "403", "500", "502"} {
			m.gateway.WithLabelValues(method, status)
		}
	}
}
