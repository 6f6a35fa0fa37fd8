package inventory

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A GuestConfig is one read of a guest's configuration.
type GuestConfig struct {
	Seen        op.Observed
	Tags        []string
	Storages    []string          // of Seen.Volumes
	Drives      map[string]string // key -> volume or device
	Raw         map[string]jsontext.Value
	unclear     []string         // volumes whose names don't show their owner, until their storages are listed
	OwnerErrors map[string]error // why a volume that counts as the guest's may not be
	Owners      map[string]int   // of volumes that turned out to be another guest's

	showsEnv bool // it shows a container's environment variables, or that it has none, which an earlier reader may not have seen
}

var (
	netKey = regexp.MustCompile(`^net(\d{1,3})$`)
	// volumeKey matches the keys whose values name volumes.
	volumeKey = map[op.GuestType]*regexp.Regexp{
		op.QEMU: regexp.MustCompile(`^(?:(?:scsi|virtio|ide|sata|efidisk|tpmstate|unused)\d{1,3}|vmstate)$`),
		op.LXC:  regexp.MustCompile(`^(?:rootfs|(?:mp|unused)\d{1,3})$`),
	}
	macForm    = regexp.MustCompile(`^[0-9A-Fa-f]{2}(?::[0-9A-Fa-f]{2}){5}$`)
	uuidForm   = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$`)
	writIDForm = regexp.MustCompile(`(?:^|\s)writ-id:([0-9a-f]{32})(?:\s|$)`)
	// StorageForm matches names of storages (pve-common JSONSchema.pm).
	StorageForm = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9\-_.]*[A-Za-z0-9]$`)
)

// ParseGuestConfig parses a guest's configuration. It lacks volumes that only snapshots refer to, such as
// their memory.
func ParseGuestConfig(node string, g op.Guest, r api.Reply) (GuestConfig, error) {
	return parseGuestConfig(node, g, r, false)
}

func parseGuestConfig(node string, g op.Guest, r api.Reply, showsEnv bool) (GuestConfig, error) {
	var raw map[string]jsontext.Value
	if err := r.Decode(&raw); err != nil {
		return GuestConfig{}, err
	}

	text := make(map[string]string, len(raw))
	for key, value := range raw {
		// Nothing here reads lists and objects, such as raw LXC options.
		if s, err := api.Scalar(value); err == nil {
			text[key] = strings.ToValidUTF8(s, "\uFFFD")
		}
	}

	notes := ReadNotes(text["description"])
	c := GuestConfig{Raw: raw, Drives: make(map[string]string), showsEnv: showsEnv, Seen: op.Observed{
		Found: true, Node: node, Type: g.Type, VMID: g.VMID,
		Name: text["name"], Digest: text["digest"], Lock: text["lock"],
		WritID: writID(text["description"]), InBin: notes.InBin,
	}}
	if g.Type == op.LXC {
		c.Seen.Name = text["hostname"]
	}

	// Every configuration has a digest. Don't take identity from an answer without one.
	if !api.DigestForm.MatchString(c.Seen.Digest) {
		return GuestConfig{}, fmt.Errorf("the configuration has the invalid digest %q", api.Clip(c.Seen.Digest))
	}

	for key, into := range map[string]*bool{"protection": &c.Seen.Protection, "template": &c.Seen.Template} {
		switch text[key] {
		case "", "0":
		case "1":
			*into = true
		default:
			return GuestConfig{}, fmt.Errorf("the configuration's %s is %q, neither 1 nor 0", key, api.Clip(text[key]))
		}
	}

	if g.Type == op.QEMU {
		if err := c.readMachine(text); err != nil {
			return GuestConfig{}, err
		}
	}
	if err := c.readMeta(text["meta"]); err != nil {
		return GuestConfig{}, err
	}

	c.Seen.Config = op.ConfigSeen{
		Autostart: text["onboot"] == "1", StartedAtBoot: notes.Autostart, NotesFull: notes.isFull(g),
		FenceLine: notes.Kept != "" && !notes.Stuck(), ProtectionOff: text["protection"] == "0",
		ShutdownTimeout: shutdownTimeout(text["startup"]), Unprivileged: text["unprivileged"] == "1",
		BackupSnapshot: g.Type == op.LXC && text["parent"] == "vzdump",
	}
	c.Seen.Config = c.withFingerprints(c.Seen.Config, notes)

	c.readNetworks(g.Type, text)
	c.readVolumes(g, text)
	slices.Sort(c.Seen.Config.Others)
	c.Seen.Config.Drives = &driveSizes{c, notes}
	c.Tags = splitTags(text["tags"])
	c.Seen.Config.Tags = c.Tags
	return c, nil
}

// Option returns an option of the configuration; empty if it isn't set.
func (c *GuestConfig) Option(name string) string {
	s, _ := api.Scalar(c.Raw[name])
	return s
}

// shutdownTimeout returns the last "down" in the option startup (pve-common JSONSchema.pm#pve_parse_startup_order).
func shutdownTimeout(startup string) (seconds *int) {
	for part := range strings.SplitSeq(startup, ",") {
		if value, ok := strings.CutPrefix(part, "down="); ok {
			if n, err := strconv.Atoi(value); err == nil || errors.Is(err, strconv.ErrRange) {
				seconds = &n
			}
		}
	}
	return seconds
}

func splitTags(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(";, \t\n\x00", r) })
}

// readMachine reads what only virtual machines have.
func (c *GuestConfig) readMachine(text map[string]string) error {
	if s := text["smbios1"]; s != "" {
		// With base64=1 the other parts are encoded, but never the uuid.
		if uuid, ok := Property(s, "uuid"); ok {
			c.Seen.SMBIOSUUID = strings.ToLower(uuid)
			if !uuidForm.MatchString(c.Seen.SMBIOSUUID) {
				return errors.New("the configuration's smbios1 uuid is not a UUID") // smbios1 may hold secrets
			}
		}
	}
	switch id := strings.ToLower(text["vmgenid"]); {
	case id == "" || id == "0": // 0 disables it
	case uuidForm.MatchString(id):
		c.Seen.VMGenID = id
	default:
		return fmt.Errorf("the configuration's vmgenid is %q, not a UUID", api.Clip(id))
	}
	return nil
}

// readNetworks collects the MACs in the order of the interfaces.
func (c *GuestConfig) readNetworks(typ op.GuestType, text map[string]string) {
	interfaces := make(map[int]op.Interface)
	for key, value := range text {
		c.Seen.Config.StaticIPs = append(c.Seen.Config.StaticIPs, staticIPs(key, value)...)
		m := netKey.FindStringSubmatch(key)
		if m == nil {
			continue
		}
		n, err := strconv.Atoi(m[1])
		if err != nil {
			continue
		}
		if i, ok := parseInterface(typ, value); ok {
			interfaces[n] = i
		}
	}

	slices.Sort(c.Seen.Config.StaticIPs)
	for _, n := range slices.Sorted(maps.Keys(interfaces)) {
		i := interfaces[n]
		c.Seen.MACs = append(c.Seen.MACs, i.MAC)
		if i.MayBeOnVNet() {
			c.Seen.Config.OnVNets = append(c.Seen.Config.OnVNets, i)
		}
	}
}

// readVolumes collects the volumes that a destroy removes: the guest's own ones on storages. The host spares
// ISO images, bind mounts and disks of other guests.
func (c *GuestConfig) readVolumes(g op.Guest, text map[string]string) {
	for key, value := range text {
		if !volumeKey[g.Type].MatchString(key) {
			continue
		}
		volid := DriveVolume(value)
		if strings.HasPrefix(volid, "/dev/") {
			c.Drives[key] = volid
			continue
		}

		storage, name, ok := strings.Cut(volid, ":")
		if !ok || !StorageForm.MatchString(storage) {
			continue
		}
		c.Drives[key] = volid

		whose := ownerByName(name, g.VMID)
		if whose == others {
			c.Seen.Config.Others = append(c.Seen.Config.Others, volid)
			continue
		}
		// The only volume in a CD drive that the guest owns is the cloud-init disk.
		if media, _ := Property(value, "media"); media == "cdrom" && !strings.Contains(name, "-cloudinit") {
			continue
		}
		if whose == unclear {
			c.unclear = append(c.unclear, volid)
			continue
		}
		c.Seen.Volumes = append(c.Seen.Volumes, volid)
	}
	c.sortVolumes()
}

func (c *GuestConfig) sortVolumes() {
	slices.Sort(c.Seen.Volumes)
	c.Seen.Volumes = slices.Compact(c.Seen.Volumes)
	c.Storages = nil
	for _, volid := range c.Seen.Volumes {
		storage, _, _ := strings.Cut(volid, ":")
		c.Storages = append(c.Storages, storage)
	}
	slices.Sort(c.Storages)
	c.Storages = slices.Compact(c.Storages)
	c.Seen.Config.NotBackedUp = c.notBackedUp()
}

// DriveVolume returns the volume, device or folder of a drive or mount point.
func DriveVolume(value string) string {
	for part := range strings.SplitSeq(value, ",") {
		name, v, named := strings.Cut(part, "=")
		if !named {
			return part
		}
		if name == "file" || name == "volume" {
			return v
		}
	}
	return ""
}

// Property returns one named part of a value such as uuid=…,base64=1.
func Property(value, name string) (string, bool) {
	for part := range strings.SplitSeq(value, ",") {
		if k, v, ok := strings.Cut(part, "="); ok && k == name {
			return v, true
		}
	}
	return "", false
}

// writID returns the marker in a description; empty if there are two different ones.
func writID(description string) string {
	var id string
	for line := range strings.FieldsSeq(description) {
		m := writIDForm.FindStringSubmatch(line)
		if m == nil || m[1] == id {
			continue
		}
		if id != "" {
			return ""
		}
		id = m[1]
	}
	return id
}
