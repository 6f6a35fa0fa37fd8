package bin

import (
	"time"

	"github.com/writ-pve/writ/domain/host"
)

// A start keeps a guest that waits. writ finds starts in the nodes' tasks, which each node dates by its own clock.

// clocksAgree is the largest difference between a node's clock and the service's that isn't recorded.
const clocksAgree = 2 * time.Second

// NodeAhead returns Draft.NodeAhead for a node's time, which was read just before now. It errs on the low side, which makes
// searches begin earlier.
func NodeAhead(onNode, now time.Time) int64 {
	ahead := onNode.Sub(now)
	if ahead.Abs() <= clocksAgree {
		return 0
	}
	return int64(ahead / time.Second)
}

// StartsSince returns the search for the starts since a request.
func StartsSince(requested time.Time, nodeAhead int64, skew time.Duration) host.Since {
	onNode := requested.Add(time.Duration(nodeAhead)*time.Second - clocksAgree)
	return host.Since{At: requested, Skew: skew, OnNode: onNode}
}

// StartsSince returns the search for the guest's starts since a time. Whatever the service's clock has done since, it covers
// the starts shortly before that time which the node dates after the first request of this wait.
func (g Guest) StartsSince(at time.Time, skew time.Duration) host.Since {
	since := StartsSince(g.OrderedAt, g.NodeAhead, skew)
	since.At = at
	return since
}

// SearchFrom returns from when to look for starts after a check. The clock that dated the check may have been up to skew ahead of
// this one. A start right after the check would then seem to come before it, so the searches overlap. They don't reach back
// before the wait, because guests are often started shortly before people remove them.
func (c Check) SearchFrom(waitBegan time.Time, skew time.Duration) time.Time {
	return c.OffAt.Add(-min(skew, max(0, c.OffAt.Sub(waitBegan))))
}
