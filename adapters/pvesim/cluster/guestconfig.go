package cluster

import (
	"crypto/sha1" //nolint:gosec // the digest that Proxmox VE itself uses
	"encoding/hex"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// This file reads and writes the configuration files of guests, with their drives and snapshots.

// GuestKind is qemu or lxc.
type GuestKind string

// The kinds of guests.
const (
	QEMU GuestKind = "qemu"
	LXC  GuestKind = "lxc"
)

// Word returns VM or CT, as error texts say.
func (k GuestKind) Word() string {
	if k == LXC {
		return "CT"
	}
	return "VM"
}

// Prefix returns the prefix of task types.
func (k GuestKind) Prefix() string {
	if k == LXC {
		return "vz"
	}
	return "qm"
}

// File returns the path of a config file below /etc/pve.
func (k GuestKind) File(node string, vmid int) string {
	dir := "qemu-server"
	if k == LXC {
		dir = "lxc"
	}
	return "nodes/" + node + "/" + dir + "/" + strconv.Itoa(vmid) + ".conf"
}

// GuestConfig is a guest's config file.
type GuestConfig struct {
	Values    map[string]string
	Snapshots []Snapshot
	Pending   map[string]PendingChange // by key
}

// A PendingChange waits for the restart of a machine.
type PendingChange struct {
	Value string // empty: the key is deleted
	Force bool   // with its volume
}

// Defer makes a change wait, unless it changes nothing.
func (c *GuestConfig) Defer(key string, change PendingChange) {
	if c.Pending == nil {
		c.Pending = map[string]PendingChange{}
	}
	c.Pending[key] = change
	if change.Value == c.Values[key] {
		delete(c.Pending, key)
	}
}

// Next returns the values with the pending changes.
func (c *GuestConfig) Next() map[string]string {
	next := GuestConfig{Values: maps.Clone(c.Values)}
	for key, change := range c.Pending {
		next.Set(key, change.Value)
	}
	return next.Values
}

// Snapshot is the section of a snapshot.
type Snapshot struct {
	Name, Parent, Description string
	Time                      int64
	VMState                   string // volume with the memory, if any
	// State is prepare or delete while a task is running, and stays if the task is killed.
	State  string
	Values map[string]string
}

// Keys returns all keys of the section.
func (sn *Snapshot) Keys() map[string]string {
	v := maps.Clone(sn.Values)
	if v == nil {
		v = map[string]string{}
	}
	v["snaptime"] = strconv.FormatInt(sn.Time, 10)
	members := map[string]string{"parent": sn.Parent, "description": sn.Description, "vmstate": sn.VMState, "snapstate": sn.State}
	for key, text := range members {
		if text != "" {
			v[key] = text
		}
	}
	return v
}

func (c *GuestConfig) text() string {
	var b strings.Builder
	Section(&b, c.Values)
	if len(c.Pending) > 0 {
		b.WriteString("\n[PENDING]\n")
	}
	for _, key := range slices.Sorted(maps.Keys(c.Pending)) {
		switch change := c.Pending[key]; {
		case change.Force:
			b.WriteString("delete: !" + key + "\n")
		case change.Value == "":
			b.WriteString("delete: " + key + "\n")
		default:
			b.WriteString(key + ": " + change.Value + "\n")
		}
	}
	snaps := slices.SortedFunc(slices.Values(c.Snapshots), func(x, y Snapshot) int { return strings.Compare(x.Name, y.Name) })
	for i := range snaps {
		b.WriteString("\n[" + snaps[i].Name + "]\n")
		Section(&b, snaps[i].Keys())
	}
	return b.String()
}

// Section writes one section of the file: the description as comments, then the sorted keys.
func Section(b *strings.Builder, values map[string]string) {
	if d := strings.TrimRight(values["description"], "\n"); d != "" {
		for line := range strings.SplitSeq(d, "\n") {
			b.WriteString("#" + escape(line) + "\n")
		}
	}
	for _, k := range slices.Sorted(maps.Keys(values)) {
		if k != "description" {
			b.WriteString(k + ": " + values[k] + "\n")
		}
	}
}

// Digest returns the SHA-1 of the file.
func (c *GuestConfig) Digest() string {
	sum := sha1.Sum([]byte(c.text())) //nolint:gosec // as above
	return hex.EncodeToString(sum[:])
}

// numbers lists the keys that the API returns as JSON numbers.
var numbers = map[GuestKind]map[string]bool{
	QEMU: setOf("acpi", "autostart", "balloon", "ciupgrade", "cores", "cpuunits", "freeze", "kvm", "localtime", "numa",
		"onboot", "protection", "reboot", "shares", "smp", "sockets", "tablet", "tdf", "template", "vcpus"),
	LXC: setOf("console", "cores", "cpuunits", "debug", "memory", "onboot", "protection", "swap", "template", "tty", "unprivileged"),
}

// JSONValues converts values to the JSON types of the API.
func JSONValues(kind GuestKind, values map[string]string) map[string]any {
	out := map[string]any{}
	var rawLines [][2]string
	for _, k := range slices.Sorted(maps.Keys(values)) {
		v := values[k]
		n, err := strconv.Atoi(v)
		switch {
		case strings.HasPrefix(k, "lxc.") && k != "lxc.environment.runtime":
			rawLines = append(rawLines, [2]string{k, v})
		case err == nil && (numbers[kind][k] || k == "snaptime"):
			out[k] = n
		default:
			out[k] = v
		}
	}

	if len(rawLines) > 0 {
		out["lxc"] = rawLines
	}
	if d := values["description"]; d != "" {
		out["description"] = ShownDescription(kind, d)
	}
	return out
}

// ShownDescription returns a description as the API shows it. Those of containers end in a newline, and those of machines
// never in white space.
func ShownDescription(kind GuestKind, text string) string {
	if kind == QEMU {
		return strings.TrimRightFunc(text, unicode.IsSpace)
	}
	if text != "" {
		return strings.TrimRight(text, "\n") + "\n"
	}
	return text
}

// Set changes a key; an empty text removes it.
func (c *GuestConfig) Set(key, text string) {
	if text == "" {
		delete(c.Values, key)
		return
	}
	c.Values[key] = text
}

// MigrationTask returns the task type of a migration.
func (k GuestKind) MigrationTask() string {
	if k == LXC {
		return "vzmigrate"
	}
	return "qmigrate"
}

// Snapshot finds a snapshot by name. The pointer is valid until the list changes.
func (c *GuestConfig) Snapshot(name string) *Snapshot {
	for i := range c.Snapshots {
		if c.Snapshots[i].Name == name {
			return &c.Snapshots[i]
		}
	}
	return nil
}

// TakeSnapshot adds a section with the current config. The caller sets the config's parent once the snapshot is complete.
func (c *GuestConfig) TakeSnapshot(name, description, state string, now int64) *Snapshot {
	c.Snapshots = append(c.Snapshots, Snapshot{
		Name: name, Parent: c.Values["parent"], Description: description, Time: now, State: state, Values: c.lasting(),
	})
	return &c.Snapshots[len(c.Snapshots)-1]
}

// lasting returns the keys that a snapshot keeps.
func (c *GuestConfig) lasting() map[string]string {
	v := maps.Clone(c.Values)
	for k := range v {
		bookkeeping := k == "parent" || k == "description" || k == "lock"
		if bookkeeping || UnusedKey.MatchString(k) {
			delete(v, k)
		}
	}
	return v
}

// DropSnapshot removes a section. Its children get its parent.
func (c *GuestConfig) DropSnapshot(name string) {
	sn := c.Snapshot(name)
	parent := sn.Parent
	for i := range c.Snapshots {
		if c.Snapshots[i].Parent == name {
			c.Snapshots[i].Parent = parent
		}
	}
	if c.Values["parent"] == name {
		c.Set("parent", parent)
	}
	c.Snapshots = slices.DeleteFunc(c.Snapshots, func(s Snapshot) bool { return s.Name == name })
}

// Refers reports whether the config or one of its snapshots uses the volume as a drive.
func (c *GuestConfig) Refers(volid string) bool {
	has := func(values map[string]string) bool {
		return slices.ContainsFunc(Drives(values), func(d Drive) bool { return d.VolID == volid })
	}
	return has(c.Values) || slices.ContainsFunc(c.Snapshots, func(sn Snapshot) bool { return has(sn.Values) })
}

// AddUnused adds a volume as an unused disk if no drive refers to it.
func (c *GuestConfig) AddUnused(volid string) {
	if c.Refers(volid) {
		return
	}
	for i := 0; ; i++ {
		switch key := "unused" + strconv.Itoa(i); c.Values[key] {
		case volid:
			return
		case "":
			c.Values[key] = volid
			return
		}
	}
}

// Drive is a drive or mount point.
type Drive struct{ Key, VolID string }

// Drives returns the drives that a snapshot covers, in Proxmox VE's order.
func Drives(values map[string]string) []Drive {
	var out []Drive
	for _, k := range slices.SortedFunc(maps.Keys(values), ByDriveOrder) {
		volid, rest, _ := strings.Cut(values[k], ",")
		if DriveKey.MatchString(k) && strings.Contains(volid, ":") && Option(rest, "media") != "cdrom" {
			out = append(out, Drive{k, volid})
		}
	}
	return out
}

// ByDriveOrder compares config keys in the order in which Proxmox VE processes drives: by bus and number, other keys last.
func ByDriveOrder(a, b string) int {
	abus, bbus := strings.TrimRight(a, "0123456789"), strings.TrimRight(b, "0123456789")
	if abus != bbus {
		i, j := slices.Index(driveOrder, abus), slices.Index(driveOrder, bbus)
		if i < 0 && j < 0 {
			return strings.Compare(a, b)
		}
		return rank(i) - rank(j)
	}
	i, _ := strconv.Atoi(a[len(abus):])
	j, _ := strconv.Atoi(b[len(bbus):])
	return i - j
}

func rank(index int) int {
	if index < 0 {
		return len(driveOrder)
	}
	return index
}

var driveOrder = []string{"rootfs", "mp", "ide", "scsi", "virtio", "sata", "efidisk", "tpmstate", "unused"}

// Option returns the value of an option of a drive.
func Option(drive, key string) string {
	for part := range strings.SplitSeq(drive, ",") {
		if v, ok := strings.CutPrefix(part, key+"="); ok {
			return v
		}
	}
	return ""
}

func setOf(keys ...string) map[string]bool {
	m := map[string]bool{}
	for _, k := range keys {
		m[k] = true
	}
	return m
}

// Patterns of config keys.
var (
	Numbered  = regexp.MustCompile(`^(ide|sata|scsi|virtio|net|unused|usb|hostpci|serial|parallel|ipconfig|numa|virtiofs|mp|dev)(\d{1,3})$`)
	DriveKey  = regexp.MustCompile(`^(?:ide|sata|scsi|virtio|mp)\d+$|^(?:efidisk0|tpmstate0|rootfs)$`)
	UnusedKey = regexp.MustCompile(`^unused\d+$`)
)
