package signedop

import (
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// A RunExpect distinguishes runs of a guest, which end with a stop or restart.
type RunExpect struct {
	Started int64 `json:"started"`      // by the node's clock, UNIX seconds
	PID     int64 `json:"pid,omitzero"` // of its process on the node, where the host names one
}

// sameStart is the maximum difference between two computed start times of the same run. They are the node's
// time less the guest's uptime, which are read up to some seconds apart, and clocks may be corrected
// meanwhile. A restart within this time changes the PID.
const sameStart = time.Minute

// Same reports whether two observations are of the same run. A live migration or hibernation changes the PID
// like a restart, so it counts as another run.
func (r RunExpect) Same(o RunExpect) bool {
	apart := time.Duration(r.Started-o.Started) * time.Second
	pidsAgree := r.PID == o.PID || r.PID == 0 || o.PID == 0
	return apart.Abs() <= sameStart && pidsAgree
}

// RunOf returns the observed run; nil if the guest wasn't running.
func RunOf(seen op.Observed) *RunExpect {
	if seen.Status != "running" {
		return nil
	}
	return &RunExpect{Started: seen.NodeTime - seen.Uptime, PID: seen.PID}
}

// checkRun rejects a run unless the class acts on one.
func (e Expect) checkRun(in op.Intent) error {
	switch r := e.Run; {
	case r == nil:
		return nil
	case !in.About().Requires(class.Running):
		return malformed("expect.run", "%s is not about one run of a guest", in.Class)
	case r.PID < 0 || r.PID > maxInteger:
		return malformed("expect.run.pid", "%d is not a process", r.PID)
	default:
		return checkTime("expect.run.started", r.Started)
	}
}
