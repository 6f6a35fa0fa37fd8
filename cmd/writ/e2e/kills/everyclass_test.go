package kills_test

import (
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/writ-pve/writ/domain/host"
)

// Without valid orders, the kills would only interrupt refusals.
func TestEveryClassCanBeOrdered(t *testing.T) {
	t.Parallel()
	c := startCluster(t, build(t), filepath.Join(t.TempDir(), "cluster"))
	for n, turn := range turns(rand.New(rand.NewPCG(1, 1))) {
		if c.people.Executors()[turn.class()] == nil {
			t.Errorf("%s: add its driver to adapters/proxmox/executor", turn.about.Name)
			continue
		}
		made, err := c.newTarget(n, turn)
		if err != nil {
			t.Errorf("%s of a %s: %v", turn.about.Name, turn.on, err)
			continue
		}
		seen, err := c.people.Executors()[turn.class()].Observe(t.Context(), host.Attempt{Intent: made.intent})
		if err != nil {
			t.Errorf("%s of a %s: %v", turn.about.Name, turn.on, err)
			continue
		}
		if why := host.Obstacles(made.intent, seen); len(why) > 0 || !seen.Found {
			t.Errorf("%s of a %s: make its target in target_test.go as it must be: found %t, %s", turn.about.Name, turn.on, seen.Found, why)
		}
	}
}
