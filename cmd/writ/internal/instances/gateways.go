package instances

import (
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// Gateways finds out from an export whose gateways have recorded changes. The zero value is ready to use.
type Gateways struct {
	newest   map[string]op.InstanceReported // with a gateway, by instance
	together []string                       // the instances that have run beside another one
	included []string                       // the instances whose changes the export has
}

// Observe takes the events of a ledger in their order.
func (g *Gateways) Observe(e *eventstore.Recorded) {
	var report op.InstanceReported
	if e.Stream != op.InstancesStream || op.Unmarshal(e.Data, &report) != nil {
		return
	}

	if report.Gateway {
		if g.newest == nil {
			g.newest = make(map[string]op.InstanceReported)
		}
		g.newest[report.Instance] = report
	}
	if len(report.Peers) > 0 {
		g.together = slices.Concat(g.together, report.Peers, []string{report.Instance})
		g.together = slices.Compact(slices.Sorted(slices.Values(g.together)))
	}
}

// Include notes that the export has the changes of an instance.
func (g *Gateways) Include(instance string) {
	if !slices.Contains(g.included, instance) {
		g.included = append(g.included, instance)
	}
}

// Missing is [View.OtherGateways] for an export.
func (g *Gateways) Missing(since time.Time) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.newest)), func(name string) bool {
		last := g.newest[name]
		hadStopped := last.Phase == op.InstanceStopped && last.At.Before(since)
		return hadStopped || slices.Contains(g.included, name) || !slices.Contains(g.together, name)
	})
}
