package gate

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// Outdated is like LoadObstacle, but returns the obstacle's text.
//
// Deprecated: Use [History.LoadObstacle].
func (h History) Outdated(file PolicyDocument, instance string, now time.Time) string {
	return h.LoadObstacle(file, instance, now).String()
}

// WhyNotCovered is like CoverageObstacle, but returns the obstacle's text.
//
// Deprecated: Use [CoverageObstacle].
func WhyNotCovered(now time.Time, p *Policy, site Site, s Submission, facts op.Facts) string {
	return CoverageObstacle(now, p, site, s, facts).String()
}
