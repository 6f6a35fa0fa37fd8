package storage

import (
	"strconv"
	"strings"
)

const (
	lvmExtent = 4 << 20
	zvolStep  = 1 << 20
)

func roundUp(size, step int64) int64 { return (size + step - 1) / step * step }

// Rounded returns the size that a volume gets if that size is requested. Configs keep the requested one.
func (st *Storage) Rounded(size int64, format string) int64 {
	switch {
	case format == "qcow2" || format == "subvol":
		return size
	case st.isLVM():
		return roundUp(size, lvmExtent)
	case st.Type == "zfspool":
		return roundUp(size, zvolStep)
	}
	return size
}

func (st *Storage) isLVM() bool { return st.Type == "lvm" || st.Type == "lvmthin" }

// logicalSize returns the size of a logical volume for a qcow2 image, whose tables take 10 bytes for each cluster of 64 KiB.
func logicalSize(image int64) int64 {
	const cluster = 64 << 10
	return roundUp(image+image/cluster*10+4*cluster, lvmExtent)
}

// listedCTime returns a volume's ctime in the content list, or nil if the list omits it.
func (st *Storage) listedCTime(v *Volume) any {
	switch {
	case st.Type == "zfspool" || st.Type == "rbd":
		return nil
	case st.Type == "btrfs" && v.Format == "subvol":
		return nil
	case st.isLVM():
		return strconv.FormatInt(v.CTime, 10)
	}
	return v.CTime
}

// Imported returns the volume that a migration makes of v on this storage. Between storages of different types, the name
// follows the rules of the target. (pve-storage: PVE::Storage#storage_migrate)
func (st *Storage) Imported(from *Storage, v *Volume) VolumeInfo {
	made := v.VolumeInfo
	name := v.name
	if from.Type != st.Type {
		name = strings.TrimSuffix(name[strings.LastIndexByte(name, '/')+1:], "."+v.Format)
		if st.FileBased() {
			name = strconv.Itoa(v.VMID) + "/" + name + "." + v.Format
		}
	}
	made.VolID = st.ID + ":" + name
	made.CTime = 0
	made.Size = st.Rounded(v.Size, v.Format)
	return made
}

// CanImport reports whether an offline migration can copy a volume to this storage. ZFS only reads its own streams.
func (st *Storage) CanImport(from *Storage, v *Volume) bool {
	if st.Type == "zfspool" || from.Type == "zfspool" {
		return st.Type == from.Type
	}
	return st.Type == from.Type || v.Format == "raw"
}
