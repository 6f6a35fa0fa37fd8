package host

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// subjectMismatch compares the snapshot, archive, volume, pool or disk of an op, whose names can be reused.
func subjectMismatch(in op.Intent, x signedop.Expect, seen op.Observed) op.Obstacles {
	var c comparison
	if x.Snapshot != nil {
		c.snapshot(in.Params, *x.Snapshot, seen.Snapshot)
	}
	if x.Archive != nil {
		c.volume("archive", in.Params.Archive, *x.Archive, seen.Archive)
	}
	if x.Volume != nil {
		c.volume("volume", in.Target.Volume, *x.Volume, seen.Volume)
	}
	if x.Pool != nil {
		c.pool(*x.Pool, *seen.Pool)
	}
	if x.Disk != nil {
		c.disk(*x.Disk, *seen.Disk)
	}
	return c.why
}

// otherRun returns why an op must not end the guest's present run; empty if it may. A guest that isn't
// running is an obstacle of its own.
func otherRun(in op.Intent, x signedop.Expect, seen op.Observed) op.Obstacles {
	now := signedop.RunOf(seen)
	switch {
	case now == nil:
		return nil
	case x.Run != nil && x.Run.Same(*now):
		return nil
	case x.Run != nil:
		return op.Obstacles{op.Obstaclef("run",
			"the guest was restarted since this was requested (or migrated live, or woken from hibernation), "+
				"and has been running since %s; to end this run, too, request it again", moment(now.Started))}
	case requestedStopped(in, x):
		return op.Obstacles{op.Obstaclef("run",
			"the guest wasn't running when this was requested. It was started (or woken from hibernation) since, "+
				"and has been running since %s; to end this run, request it again", moment(now.Started))}
	}
	return nil
}

// requestedStopped reports whether an op that ends a run was requested while there was none.
func requestedStopped(in op.Intent, x signedop.Expect) bool {
	return x.Status == "stopped" && in.About().Requires(class.Running)
}

type comparison struct{ why op.Obstacles }

func (c *comparison) differs(field string, want, got any) {
	if want != got {
		c.why = append(c.why, op.Unexpected(field, fmt.Sprint(want), fmt.Sprint(got)))
	}
}

// A moment is in UNIX seconds; 0 if the host has none.
type moment int64

func (m moment) String() string {
	if m == 0 {
		return "none"
	}
	return time.Unix(int64(m), 0).UTC().Format("2006-01-02 15:04:05 UTC")
}

func (c *comparison) snapshot(p op.Params, x signedop.SnapshotExpect, seen *op.SnapshotSeen) {
	name := p.Snapshot
	if seen == nil || seen.Name != name {
		c.why = append(c.why, op.Obstaclef("params.snapshot", "the guest has no snapshot %s", name))
		return
	}
	c.differs("snapshot.time", moment(x.Time), moment(seen.Time))
	if seen.State != "" && !isSet(p.Force) {
		c.why = append(c.why, op.Obstaclef("snapshot", "%s is incomplete (%s): an action on it has not finished",
			name, seen.State))
	}
}

func (c *comparison) volume(what, id string, x signedop.VolumeExpect, seen *op.VolumeSeen) {
	if seen == nil || seen.ID != id {
		c.why = append(c.why, op.Obstaclef(what, "the host has no %s", id))
		return
	}
	if !op.SizesMatch(id, x.Size, seen.Size) {
		c.differs(what+".size", x.Size, seen.Size)
	}
	// Always compared: ids are reused, and many volumes have the same size.
	var ctime int64
	if x.CTime != nil {
		ctime = *x.CTime
	}
	c.differs(what+".ctime", moment(ctime), moment(seen.CTime))
	if seen.Recreated != "" {
		c.why = append(c.why, op.Obstaclef(op.FieldExpect+"."+what, "it may be a new volume with the same name: %s", seen.Recreated))
	}
}

func (c *comparison) pool(x signedop.PoolExpect, seen op.PoolSeen) {
	c.differs("pool.size", x.Size, seen.Size)
	if !sameSet(x.Members, seen.Members) {
		c.differs("pool.members", list(x.Members), list(seen.Members))
	}
}

func (c *comparison) disk(x signedop.DiskExpect, seen op.DiskSeen) {
	c.differs("disk.size", x.Size, seen.Size)
	if x.Serial != "" {
		c.differs("disk.serial", x.Serial, seen.Serial)
	}
	if x.WWN != "" {
		c.differs("disk.wwn", x.WWN, seen.WWN)
	}
	if x.Model != "" {
		c.differs("disk.model", x.Model, seen.Model)
	}
}
