package audit

import (
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A following is the claim of an op whose document requires that another has stopped the guest.
type following struct {
	event eventstore.Recorded // without data and metadata
	opID  string
	stop  uint64 // key in auditor.stops
}

// stopKey identifies the op with a nonce, on a guest.
func (a *auditor) stopKey(n op.Nonce, g *op.Guest) uint64 {
	return a.seen.key(fmt.Sprintf("%s %s %d", n, g.Type, g.VMID))
}

// opInOrder records successful shutdowns and stops, and the claims that must follow one.
func (w *opsAuditor) opInOrder(ev *eventstore.Recorded, s *opState) {
	started := s.op.Started
	if started == nil || started.Target.Guest == nil {
		return
	}
	switch {
	case ev.Type == op.TypeSucceeded && (started.Class == op.GuestShutdown || started.Class == op.GuestStop):
		w.stops[w.stopKey(s.op.Nonce, started.Target.Guest)] = ev.Position
	case ev.Type == op.TypeStarted && s.writ != nil:
		if after := s.writ.UnverifiedDocument().After; after != "" {
			w.follows = append(w.follows, following{withoutData(ev), s.op.OpID, w.stopKey(after, started.Target.Guest)})
		}
	}
}

// checkOrder reports ops that began before the op that they had to follow has succeeded. It runs after all events were
// read.
func (a *auditor) checkOrder() {
	for _, f := range a.follows {
		at, stopped := a.stops[f.stop]
		stoppedBefore := stopped && at <= f.event.Position
		if !a.part && !stoppedBefore {
			expected := "a shutdown or stop of the guest that had succeeded, as the document requires"
			a.main.find(DecisionDiffers, &f.event, f.opID, expected, "none on record before")
		}
	}
}
