package audit

import (
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// A term is the time for which one process leads.
type term struct {
	agent string
	epoch uint64
}

// volumesEvent checks the form of a record of volumes.
func (a *auditor) volumesEvent(e *eventstore.Recorded) {
	var c chain
	if !c.check(a.main, e) {
		return
	}
	seen, ok := decode[op.VolumesSeen](a.main, e, op.TypeVolumesSeen)
	switch {
	case !ok:
		return
	case op.VolumesStream(seen.OpID) != string(e.Stream):
		a.main.find(Contradiction, e, seen.OpID, "the attempt that the stream is named after", "attempt "+seen.OpID)
		return
	}
	a.snapshot.volumes = term{seen.Agent, seen.Epoch}
	a.ops.volumesSeen(e, seen)
}

// volumesSeen keeps a record of volumes until its attempt is announced.
func (w *opsAuditor) volumesSeen(e *eventstore.Recorded, seen op.VolumesSeen) {
	s := w.ops[seen.Nonce.Stream()]
	switch {
	case s == nil || s.op.OpID != seen.OpID:
		// A superseded instance can record the volumes of an attempt that has ended. It can't announce it.
	case s.op.State != op.StateStarted, s.volumes != nil && s.volumes.OpID == seen.OpID:
		w.find(Contradiction, e, seen.OpID, "one record of the attempt's volumes, before its announcement", "one more, or a later one")
	default:
		s.volumes = &seen
	}
}

// checkVolumes checks that an op took away the volumes that were signed.
func (w *opsAuditor) checkVolumes(ev *eventstore.Recorded, s *opState) {
	e, seen := s.op.Launching, s.volumes
	if seen == nil || seen.OpID != e.OpID {
		// Older versions don't record volumes. But one process leads for a whole term, so what it has
		// recorded once it records always.
		recordsVolumes := e.Epoch > 0 && w.snapshot.volumes == term{e.Agent, e.Epoch}
		if n := len(launch.Removed(s.op.Started.Intent, e.Observed)); n > 0 && recordsVolumes {
			w.find(ExpectationUnmet, ev, e.OpID, "the volumes recorded in "+op.VolumesStream(e.OpID)+" before the announcement",
				fmt.Sprintf("no record of %d volumes", n))
		}
		return
	}
	x := s.allowed.Document().Expect
	if len(seen.Missing) > 0 && x.Plan == "" {
		w.notes[notedMissing] += len(seen.Missing)
	}
	for _, u := range launch.UnmetVolumes(x, s.op.Started.Intent, e, seen, w.signedSizes(s.op.Started)) {
		w.find(ExpectationUnmet, ev, e.OpID, u.Expected, u.Found)
	}
	s.volumes = nil
}
