package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// An Archive is the configuration inside a backup.
type Archive struct {
	Guest op.Observed // the guest that was backed up: its type, name and identity
	// Holds are the drives and mount points in the backup, each with its value in the
	// configuration.
	Holds map[string]string
	// DefaultStorages maps each drive of a virtual machine to the storage that a restore uses by default.
	DefaultStorages map[string]string
	// Omits are the drives and mount points that the configuration names and the backup lacks.
	Omits []string

	settings map[string]string
}

// Storages returns the storages in DefaultStorages, sorted.
func (a Archive) Storages() []string {
	return slices.Compact(slices.Sorted(maps.Values(a.DefaultStorages)))
}

// Targets returns the storages on which a restore creates disks.
func (a Archive) Targets(p op.Params) []string {
	diskless := a.Guest.Type == op.QEMU && len(a.DefaultStorages) == 0 && len(a.Omits) == 0
	if p.Storage == "" || diskless {
		return a.Storages()
	}
	return []string{p.Storage}
}

// SpaceNeeded returns how many bytes a restore's disks may take on a storage.
func (a Archive) SpaceNeeded(p op.Params, on StorageUse) (needed int64) {
	drives := slices.Collect(maps.Keys(a.Holds))
	if a.Guest.Type == op.LXC && on.Type == "lvm" {
		drives = append(drives, a.Omits...) // they come back empty, so they only take room on thick LVM
	}

	for _, key := range drives {
		if cmp.Or(p.Storage, a.DefaultStorages[key]) == on.Storage {
			text, _ := Property(a.settings[key], "size")
			size, _ := ParseSize(text)
			needed += size
		}
	}
	return needed
}

// SpaceFreed returns how many bytes a restore frees on a storage before it creates disks. Drives are the volumes of the present guest,
// and sizes has the sizes of its own. A container's old volumes go last.
func (a Archive) SpaceFreed(on string, defined []Storage, drives map[string]string, sizes map[string]int64) (freed int64) {
	if a.Guest.Type != op.QEMU {
		return 0
	}

	byName := make(map[string]storage)
	for _, s := range defined {
		byName[s.Name] = storage{s}
	}

	for key := range a.Holds {
		name, _, _ := strings.Cut(drives[key], ":")
		old, isDefined := byName[name]
		sharesRoom := old.relationTo(byName[on]) == sameBacking && old.ThinPool == byName[on].ThinPool
		if isDefined && sharesRoom && !old.freesRoomLate() {
			freed += sizes[drives[key]]
		}
	}
	return freed
}

// freesRoomLate reports whether a second task overwrites or discards a removed volume, which keeps its room until then. A restore
// doesn't wait for that task (pve-storage LVMPlugin.pm#free_lvm_volumes_locked).
func (s Storage) freesRoomLate() bool {
	discard, _ := Property(s.OnRemove, "discard")
	return bool(s.SafeRemove) || plainBoolean(discard) == "1"
}

// archivedConfig returns the configuration inside a backup. The host reads the beginning of the archive.
func (cl *Cluster) archivedConfig(ctx context.Context, node, volid string, need Need) (string, error) {
	path := "/nodes/" + url.PathEscape(node) + "/vzdump/extractconfig?volume=" + url.QueryEscape(volid)
	var text string
	if err := cl.readBackup(ctx, node, volid, path, need, &text); err != nil {
		return "", fmt.Errorf("read the configuration in the backup: %w", err)
	}
	return text, nil
}

// ReadArchive returns the guest in a backup, and which of its disks were saved.
func (cl *Cluster) ReadArchive(ctx context.Context, node, volid string) (Archive, error) {
	return cl.ReadArchiveAs(ctx, node, volid, Required)
}

// ReadArchiveAs is ReadArchive with another need than Required.
func (cl *Cluster) ReadArchiveAs(ctx context.Context, node, volid string, need Need) (Archive, error) {
	text, err := cl.archivedConfig(ctx, node, volid, need)
	if err != nil {
		return Archive{}, err
	}
	return ParseArchive(text)
}

// ReadArchiveBriefly is ReadArchive for a restore that can do without the answer. The host has 15 seconds, which don't include the
// time in a backup server's queue.
func (cl *Cluster) ReadArchiveBriefly(ctx context.Context, node, volid string) (Archive, error) {
	if !op.OnBackupServer(volid) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, stallAfter)
		defer cancel()
	}
	return cl.ReadArchiveAs(ctx, node, volid, optionalForRestore)
}

// qmdumpLine names a drive that is in the backup of a virtual machine, and its storage (qemu-server
// VZDump/QemuServer.pm#assemble).
var qmdumpLine = regexp.MustCompile(`^#qmdump#map:([a-z]+[0-9]+):[^:]*:([^:]*)`)

var cloudInitVolume = regexp.MustCompile(`^([A-Za-z][\w.-]*):(?:\d+/)?vm-\d+-cloudinit(?:\.\w+)?$`)

// ParseArchive parses the configuration inside a backup.
func ParseArchive(text string) (Archive, error) {
	values, defaults := make(map[string]string), make(map[string]string)
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if strings.HasPrefix(line, "[") {
			break // snapshots, which aren't saved
		}
		if m := qmdumpLine.FindStringSubmatch(line); m != nil {
			defaults[m[1]] = cmp.Or(m[2], "local") // qemu-server QemuServer.pm#parse_backup_hints
		} else if note, ok := strings.CutPrefix(line, "#"); ok {
			if plain, err := url.PathUnescape(note); err == nil {
				note = plain
			}
			values["description"] += note + "\n"
		} else if key, value, ok := cutSetting(line); ok {
			values[key] = strings.ToValidUTF8(strings.TrimSpace(value), "\uFFFD")
		}
	}
	if len(values) == 0 {
		return Archive{}, errors.New("the configuration in the backup is empty")
	}

	c := GuestConfig{Seen: op.Observed{
		Type: op.QEMU, Name: values["name"], WritID: writID(values["description"]), Protection: values["protection"] == "1",
	}}
	if values["rootfs"] != "" { // every container has one, and no virtual machine
		c.Seen.Type, c.Seen.Name = op.LXC, values["hostname"]
	} else if err := c.readMachine(values); err != nil {
		return Archive{}, err
	}
	if err := c.readMeta(values["meta"]); err != nil {
		return Archive{}, err
	}
	c.readNetworks(c.Seen.Type, values)

	a := Archive{Guest: c.Seen, Holds: make(map[string]string), DefaultStorages: defaults, settings: values}
	for key, value := range values {
		if m := cloudInitVolume.FindStringSubmatch(DriveVolume(value)); m != nil && volumeKey[op.QEMU].MatchString(key) {
			defaults[key] = m[1] // the backup lacks it, but a restore creates it
		}
		if !isDiskInUse(a.Guest.Type, key, value) {
			continue // such as a bind mount, which a destroy leaves alone
		}

		isSavedDrive := defaults[key] != ""
		isSavedMountPoint := a.Guest.Type == op.LXC && savesMountPoint(key, value)
		if isSavedDrive || isSavedMountPoint {
			a.Holds[key] = value
		} else {
			a.Omits = append(a.Omits, key)
		}
	}

	slices.Sort(a.Omits)
	return a, nil
}

// cutSetting splits a line of a configuration. Raw LXC settings may also use an equals sign (pve-container
// LXC/Config.pm#parse_pct_config).
func cutSetting(line string) (key, value string, ok bool) {
	if i := strings.IndexAny(line, ":="); i >= 0 && isRawSetting(line) {
		return strings.TrimSpace(line[:i]), line[i+1:], true
	}
	return strings.Cut(line, ":")
}

// isDiskInUse reports whether an option attaches a disk that is on a storage.
func isDiskInUse(typ op.GuestType, key, value string) bool {
	if !volumeKey[typ].MatchString(key) || strings.HasPrefix(key, "unused") {
		return false
	}
	media, _ := Property(value, "media")
	onStorage := strings.Contains(DriveVolume(value), ":")
	return onStorage && media != "cdrom"
}

// savesMountPoint reports whether backups of a container hold a volume (pve-container
// LXC/Config.pm#mountpoint_backup_enabled).
func savesMountPoint(key, value string) bool {
	wanted, _ := Property(value, "backup")
	return key == "rootfs" || plainBoolean(wanted) == "1"
}

// saves reports whether a backup can restore the volume of an option (qemu-server QemuConfig.pm#get_backup_volumes). A
// restore recreates the disk for cloud-init.
func (c *GuestConfig) saves(key string) bool {
	switch {
	case strings.HasPrefix(key, "unused") || key == "vmstate":
		return false
	case c.Seen.Type == op.LXC:
		return savesMountPoint(key, c.Option(key))
	case strings.HasPrefix(key, "efidisk") && c.Option("bios") != "ovmf":
		return false
	}
	return c.DriveOption(key, "media") == "cdrom" || plainBoolean(c.DriveOption(key, "backup")) != "0"
}

// notBackedUp returns op.ConfigSeen.NotBackedUp.
func (c *GuestConfig) notBackedUp() []string {
	saved := make(map[string]bool)
	for key, volid := range c.Drives {
		saved[volid] = saved[volid] || c.saves(key)
	}
	var names []string
	for key, volid := range c.Drives {
		if !saved[volid] && slices.Contains(c.Seen.Volumes, volid) {
			names = append(names, fmt.Sprintf("%s (%s)", key, volid))
		}
	}
	slices.Sort(names)
	return names
}
