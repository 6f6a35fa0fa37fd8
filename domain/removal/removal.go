// Package removal finds the attempts on record that tried to remove volumes, and may have removed only their snapshots.
//
// LVM-thin, ZFS and RBD remove a volume's snapshots before the volume. If the volume then stays, the guest's configuration
// still names the snapshots, and the host's API can't show that they are gone. Only the ledger knows why they may be.
package removal

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// RemovesVolumes reports whether a failed op of a class can leave a guest whose disks have lost their snapshots. A restore
// can't, because it drops the snapshots from the configuration before it removes any disk.
func RemovesVolumes(class op.Class) bool { return class == op.GuestDestroy || class == op.VolumeDelete }

// A Failure is an attempt to remove volumes that has failed, or whose outcome is still unknown.
type Failure struct {
	Nonce   op.Nonce
	Class   op.Class
	Node    string
	Volumes []string
	// At is the time of the attempt's last event, by the service's clock.
	At time.Time
	// NodeTime is when the attempt looked at its target, in UNIX seconds by the node's clock; 0 if the clocks agreed.
	NodeTime int64
	UPID     string // empty if no task is known
}

// Load returns the attempts of an op that may have removed snapshots. It reads the events one by one, because a later attempt
// hides an earlier one in the folded op. An event that can't be decoded proves nothing.
func Load(ctx context.Context, store eventstore.Reader, n op.Nonce) ([]Failure, error) {
	var all []Failure
	open := false // the newest of them has not ended
	for rec, err := range store.ReadStream(ctx, eventstore.StreamID(n.Stream()), 0) {
		if err != nil {
			return nil, errors.New(journal.Redacted(n, err))
		}
		event, err := op.Decode(rec.Type, rec.Data)
		if err != nil {
			continue
		}

		if l, ok := event.(*op.Launching); ok && RemovesVolumes(l.Class) {
			all, open = append(all, announced(n, l)), true
		}
		if !open {
			continue
		}

		last := &all[len(all)-1]
		last.At = op.HeaderOf(event).At
		switch e := event.(type) {
		case *op.TaskRunning:
			last.UPID = e.UPID
		case *op.Succeeded:
			return nil, nil
		case *op.Failed:
			open = false
			if sparedSnapshots(e, last.UPID != "") {
				all = all[:len(all)-1]
			}
		}
	}
	return all, nil
}

func announced(n op.Nonce, l *op.Launching) Failure {
	f := Failure{Nonce: n, Class: l.Class, Node: l.Node, Volumes: l.Observed.Volumes, NodeTime: l.Observed.NodeTime}
	if l.Target.Guest == nil {
		f.Volumes = []string{l.Target.Volume}
	}
	return f
}

// sparedSnapshots reports whether a failure proves that no snapshot was removed.
func sparedSnapshots(e *op.Failed, hadTask bool) bool {
	switch {
	case e.Effect != op.EffectNone:
		return false
	case e.Kind == op.KindResolved:
		return !hadTask // people see the configuration, which still names lost snapshots
	}
	// Older versions recorded the effect none although the task's log said otherwise.
	return !LogShowsLoss(e.LogTail)
}

var removedSnapshot = regexp.MustCompile(`^\s*Logical volume "snap_[^"]+" successfully removed`)

// LogShowsLoss reports whether a task's log says that LVM has removed a snapshot. ZFS and RBD don't log that.
func LogShowsLoss(log []string) bool { return slices.ContainsFunc(log, removedSnapshot.MatchString) }
