//go:build slow || long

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
	for n, pairing := range pairings(rand.New(rand.NewPCG(1, 1))) {
		if c.people.Executors()[pairing.class()] == nil {
			t.Errorf("%s: add its driver to adapters/proxmox/executor", pairing.about.Name)
			continue
		}
		made, err := c.newTarget(n, pairing)
		if err != nil {
			t.Errorf("%s of a %s: %v", pairing.about.Name, pairing.on, err)
			continue
		}
		seen, err := c.people.Executors()[pairing.class()].Observe(t.Context(), host.Attempt{Intent: made.intent})
		if err != nil {
			t.Errorf("%s of a %s: %v", pairing.about.Name, pairing.on, err)
			continue
		}
		if why := host.Obstacles(made.intent, seen); len(why) > 0 || !seen.Found {
			t.Errorf("%s of a %s: make its target in target_test.go as it must be: found %t, %s", pairing.about.Name, pairing.on, seen.Found, why)
		}
	}
}
