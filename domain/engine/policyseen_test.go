package engine_test

import (
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/engine"
)

func TestInstanceOnlyKnowsPolicyThatItHasSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		standby, late := engine.NewPolicyBook(w.store, w.who, systemClock{}), engine.NewPolicyBook(w.store, w.who, systemClock{})
		standby.Refresh(t.Context())
		w.store.Cut()
		defer w.store.Heal()
		if standby.Refresh(t.Context()); standby.LastSeen() == nil {
			t.Error("the policy was forgotten in an outage")
		}
		if late.Refresh(t.Context()); late.LastSeen() != nil {
			t.Error("an instance has a policy that it never saw")
		}
	})
}
