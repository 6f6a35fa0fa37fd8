package metrics_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestEachAttemptIsTimedFromItsOwnClaim(t *testing.T) {
	m := metrics.New("test", ticking())
	s := viewtest.NewStory(t, m.Store(storetest.NewMemory(ledger)), viewtest.Nonce(1))

	s.At(since).Started()
	s.At(since.Add(3*time.Second)).Failed(op.KindInterrupted, op.EffectNone)
	s.At(since.Add(time.Hour)).Started()
	s.Launching()
	s.Running("u")
	s.At(since.Add(time.Hour + time.Minute)).Succeeded()

	want(t, figures(t, m), map[string]string{
		`writ_attempt_seconds_sum{class="guest-destroy",outcome="failed"}`:    "3",
		`writ_attempt_seconds_sum{class="guest-destroy",outcome="succeeded"}`: "60",
	})
}
