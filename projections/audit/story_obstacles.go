package audit

import (
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal" //nolint:depguard // only for an event that decides nothing
	"github.com/writ-pve/writ/domain/op"
)

// obstacleStream is also the prefix of all such streams whose nonces begin with n.
func obstacleStream(n op.Nonce) string { return journal.ObstaclePrefix + string(n) }

// addObstacles adds what the leader has found out about an op in flight. The headline says if the op still needs people.
func (s *Story) addObstacles(o *op.Op, events []eventstore.Recorded) {
	var newest journal.ObstacleFound
	for i := range events {
		e := &events[i]
		var found journal.ObstacleFound
		if string(e.Stream) != obstacleStream(o.Nonce) || op.Unmarshal(e.Data, &found) != nil || !found.IsAboutOp() {
			continue
		}

		newest = found
		s.Steps = append(s.Steps, otherStreamStep(e, found.At, "The leader found that "+found.Summary()+"."))
	}

	if s.State.InFlight() && !s.unreadable && newest.Attempt == o.Attempt && newest.NeedsPeople() {
		s.Headline += SafeLine("; since " + stamp(newest.At) + ", " + newest.Summary())
	}
}
