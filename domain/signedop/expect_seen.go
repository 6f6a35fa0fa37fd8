package signedop

import (
	"slices"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// ExpectSeen returns expectations that identify an observed target. Not every container has a uid, so their
// name, MAC addresses and configuration identify them, as they do machines with neither a UUID nor a generation id. With
// strict, any change to the guest voids the writ.
func ExpectSeen(in op.Intent, seen op.Observed, strict bool) Expect {
	var x Expect
	if seen.VMID != 0 {
		x = expectGuest(seen, strict)
	}
	if in.About().Requires(class.Running) {
		// A guest that isn't running has no run to end. Without its status, the writ would end a later run.
		x.Run = RunOf(seen)
		if seen.Status == "stopped" {
			x.Status = seen.Status
		}
	}
	if s := seen.Snapshot; s != nil {
		x.Snapshot = &SnapshotExpect{Time: s.Time}
	}
	x.Archive, x.Volume = expectVolume(seen.Archive), expectVolume(seen.Volume)
	if p := seen.Pool; p != nil {
		x.Pool = &PoolExpect{Size: p.Size, Members: p.Members}
	}
	if d := seen.Disk; d != nil {
		x.Disk = &DiskExpect{Serial: d.Serial, WWN: d.WWN, Model: d.Model, Size: d.Size}
	}
	return x
}

func expectVolume(v *op.VolumeSeen) *VolumeExpect {
	if v == nil {
		return nil
	}
	x := &VolumeExpect{Size: v.Size}
	if v.CTime != 0 {
		x.CTime = &v.CTime
	}
	return x
}

func expectGuest(seen op.Observed, strict bool) Expect {
	x := Expect{Name: seen.Name, Volumes: notNil(seen.Volumes), WritID: seen.WritID, UID: seen.UID, RTime: seen.RTime}
	if seen.Type == op.QEMU {
		x.SMBIOSUUID, x.VMGenID = seen.SMBIOSUUID, seen.VMGenID
		if seen.CTime != 0 {
			x.CTime = &seen.CTime
		}
	}
	hasUUID := x.SMBIOSUUID != "" || x.VMGenID != ""
	if seen.Type != op.QEMU || !hasUUID {
		x.MACs = notNil(seen.MACs)
		if seen.WritID == "" {
			x.Digest = seen.Digest
		}
	}
	if strict {
		x.MACs = notNil(seen.MACs)
		x.Digest = seen.Digest
		x.Status = seen.Status
	}
	return x
}

// notNil returns an empty list for nil, because nil would expect nothing.
func notNil(items []string) []string {
	if items == nil {
		return []string{}
	}
	return slices.Clone(items)
}
