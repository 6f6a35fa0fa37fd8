package gate_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
)

func TestKeyThatIsRevokedAtOnceCountsAtNoTime(t *testing.T) {
	for name, c := range map[string]struct {
		revokedIn time.Duration // by the clock of the decision
		atOnce    bool
		counts    bool
	}{
		"before the decision":           {-time.Hour, true, false},
		"in its last second":            {time.Second, true, false},
		"with the clock a month behind": {30 * 24 * time.Hour, true, false},
		"for a later day":               {24 * time.Hour, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := allowed()
			bobs := &r.policy.People["bob"].Keys[0]
			bobs.RevokedAt = r.now.Add(c.revokedIn).Format(time.RFC3339)
			if c.atOnce {
				bobs.NotBefore = bobs.LastSecond()
			}

			if d := r.decide(); (d.Reason == gate.Signed) != c.counts || bobs.HasEnded(r.now) == c.counts {
				t.Errorf("got %s (%s), want that the key counts: %t", d.Reason, d.Detail, c.counts)
			}

			// The audit's question: would today's policy have allowed it then?
			r.policy = r.policy.WithDatedRevocations()
			if d := r.decide(); (d.Reason == gate.Signed) != (c.revokedIn > 0) {
				t.Errorf("by the date alone: got %s (%s)", d.Reason, d.Detail)
			}
			if bobs.IsAlwaysRevoked() != c.atOnce {
				t.Error("the copy has changed the original policy")
			}
		})
	}
}
