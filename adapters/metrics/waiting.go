package metrics

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

// This file measures the requests and guests that wait. Instances that share a ledger report the same values. If the ledger
// can't be read, the metrics are omitted, because a missing value is better than a wrong one.

var (
	descOpenRequests = desc("writ_requests_open",
		"Open requests of the ledger, except stranded ones. state: needs-approval, or approved "+
			"(it waits for its day, or can't run yet).", "state")
	descOldestRequest = desc(
		"writ_requests_open_oldest_seconds", "Age of the oldest open request in each state; 0 if there is none.",
		"state",
	)
	descBinGuests = desc(
		"writ_bin_guests", "Guests in the ledger's recycle bin, by state. A stranded guest stays until people decide.",
		"state",
	)
	descBinBytes = desc("writ_bin_bytes",
		"Size of the disks of guests in the recycle bin, as of their requests. Thin disks may use less. "+
			"Unknown sizes are left out.", "storage")
)

// The states of an open request.
const (
	needsApproval = "needs-approval"
	approved      = "approved"
)

// openRequests collects the open requests.
type openRequests struct {
	list func(ctx context.Context) ([]request.Request, error)
	now  func() time.Time
}

// Describe implements [prometheus.Collector].
func (openRequests) Describe(ch chan<- *prometheus.Desc) {
	ch <- descOpenRequests
	ch <- descOldestRequest
}

// Collect implements [prometheus.Collector].
func (o openRequests) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTime)
	defer cancel()
	all, err := o.list(ctx)
	if err != nil {
		return
	}

	now := o.now()
	counts := map[string]float64{needsApproval: 0, approved: 0}
	oldest := make(map[string]time.Duration)
	for i := range all {
		state, s := approved, all[i].OrderStatus()
		if s.IsOver() { // no approval helps a stranded order, and it never runs
			continue
		}
		if s.LacksApprovals() {
			state = needsApproval
		}
		counts[state]++
		oldest[state] = max(oldest[state], now.Sub(all[i].MadeAt))
	}

	for state, count := range counts {
		ch <- prometheus.MustNewConstMetric(descOpenRequests, prometheus.GaugeValue, count, state)
		ch <- prometheus.MustNewConstMetric(descOldestRequest, prometheus.GaugeValue, oldest[state].Seconds(), state)
	}
}

// recycleBin collects the guests in the recycle bin.
type recycleBin func(ctx context.Context) ([]request.Recycled, error)

// Describe implements [prometheus.Collector].
func (recycleBin) Describe(ch chan<- *prometheus.Desc) {
	ch <- descBinGuests
	ch <- descBinBytes
}

// Collect implements [prometheus.Collector].
func (list recycleBin) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTime)
	defer cancel()
	guests, err := list(ctx)
	if err != nil {
		return
	}

	counts := make(map[bin.State]float64)
	held := make(map[string]int64)
	for i := range guests {
		g := &guests[i]
		s := g.OrderStatus()
		counts[s.Guest]++
		if s.GuestKept() {
			continue // its space won't be freed
		}
		for storage, size := range g.Sizes {
			held[storage] += size
		}
	}

	for _, state := range bin.States() {
		if state.Active() {
			ch <- prometheus.MustNewConstMetric(descBinGuests, prometheus.GaugeValue, counts[state], string(state))
		}
	}
	for storage, size := range held {
		ch <- prometheus.MustNewConstMetric(descBinBytes, prometheus.GaugeValue, float64(size), storage)
	}
}
