package launch

import (
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// unmetSubject compares the snapshot, archive, volume, pool or disk that the op acts on with what the signers expected.
func unmetSubject(x signedop.Expect, t op.Target, seen op.Observed) []Difference {
	var all differences
	all.compareSnapshot(x.Snapshot, seen.Snapshot)
	all.compareVolume("archive", x.Archive, seen.Archive)
	all.compareVolume("volume", x.Volume, seen.Volume)
	if t.Volume != "" && seen.Volume != nil {
		all.compare("volume", t.Volume, seen.Volume.ID)
	}
	all.comparePool(t.Pool, x.Pool, seen.Pool)
	all.compareDisk(t.Disk, x.Disk, seen.Disk)
	return all
}

// differences collects unmet conditions. A nil expectation is always met.
type differences []Difference

func (d *differences) compareSnapshot(want *signedop.SnapshotExpect, got *op.SnapshotSeen) {
	if want == nil {
		return
	}

	found := "not there"
	if got != nil {
		found = "of " + decimal(got.Time)
	}
	d.compare("snapshot", "of "+decimal(want.Time), found)
}

func (d *differences) compareVolume(field string, want *signedop.VolumeExpect, got *op.VolumeSeen) {
	if want == nil {
		return
	}
	if got == nil {
		d.addMissing(field)
		return
	}

	if !finishedOnServer(got.ID, want.Size) || !finishedOnServer(got.ID, got.Size) {
		d.compare(field+" size", decimal(want.Size), decimal(got.Size))
	}

	var ctime int64
	if want.CTime != nil {
		ctime = *want.CTime
	}
	d.compare(field+" time", decimal(ctime), decimal(got.CTime))
}

func (d *differences) comparePool(target *op.Pool, want *signedop.PoolExpect, got *op.PoolSeen) {
	if want == nil {
		return
	}
	if got == nil || target == nil || got.Pool != *target {
		d.addMissing("pool")
		return
	}

	d.compare("pool size", decimal(want.Size), decimal(got.Size))
	d.compare("pool members", inOrder(want.Members), inOrder(got.Members))
}

func (d *differences) compareDisk(path string, want *signedop.DiskExpect, got *op.DiskSeen) {
	if want == nil {
		return
	}
	if got == nil || got.Path != path {
		d.addMissing("disk")
		return
	}

	d.compare("disk size", decimal(want.Size), decimal(got.Size))
	if want.Serial != "" {
		d.compare("disk serial", want.Serial, got.Serial)
	}
	if want.WWN != "" {
		d.compare("disk wwn", want.WWN, got.WWN)
	}
	if want.Model != "" {
		d.compare("disk model", want.Model, got.Model)
	}
}

func (d *differences) compare(field, expected, found string) {
	if expected != found {
		*d = append(*d, Difference{field + " " + expected, field + " " + found})
	}
}

func (d *differences) addMissing(field string) { d.compare(field, "there", "not there") }

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// finishedOnServer reports whether a volume is a finished backup on a backup server. Notes and verifications change the size of
// such a backup, so only its id and time identify it.
func finishedOnServer(volid string, size int64) bool {
	_, name, _ := strings.Cut(volid, ":")
	return size > 1 && (strings.HasPrefix(name, "backup/vm/") || strings.HasPrefix(name, "backup/ct/"))
}
