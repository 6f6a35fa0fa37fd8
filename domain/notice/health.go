package notice

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/attention"
)

// Delays is an Observer that also remembers which recipients and collectors are unreachable.
type Delays struct {
	Observer

	mu    sync.Mutex
	since map[string]time.Time
}

// NoticeWaits implements Observer.
func (d *Delays) NoticeWaits(recipient string, since time.Time) {
	d.Observer.NoticeWaits(recipient, since)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.since == nil {
		d.since = make(map[string]time.Time)
	}
	d.since[recipient] = since
}

// Deliveries returns the delivery status of each recipient and collector. The ledger says whether a recipient has lost its newest
// notice, so a restart doesn't hide that.
func (s *Sender) Deliveries(ctx context.Context, delays *Delays) (all []attention.Delivery, _ error) {
	delays.mu.Lock()
	since := maps.Clone(delays.since)
	delays.mu.Unlock()
	names := slices.Concat(slices.Collect(maps.Keys(since)), slices.Collect(maps.Keys(s.readers)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		d := attention.Delivery{Recipient: name, WaitingSince: since[name]}
		if reader := s.readers[name]; reader != nil {
			p, err := reader.Read(ctx)
			if err != nil {
				return all, err
			}
			if p.lost != nil {
				d.Lost = p.lost.Why
			}
		}
		all = append(all, d)
	}
	return all, nil
}

// probeEvery is how often a recipient that has lost a notice is tried again.
const probeEvery = time.Hour

// A lossProbe finds out whether a recipient that has lost a notice works again. Its next ordinary notice may be weeks away.
type lossProbe struct {
	lost    bool
	triedAt time.Time // zero after a start, which often follows a repair
}

// due returns the test notice, if it is time for one.
func (p lossProbe) due(now time.Time) []Notice {
	if !p.lost || now.Sub(p.triedAt) < probeEvery {
		return nil
	}
	return []Notice{{
		ID: fmt.Sprint("test-", now.UnixNano()), Kind: Test, At: now,
		Title: "Notices from writ arrive again", Text: "At least one earlier notice was lost. To see what needs you: writ status",
	}}
}
