package signedop

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// Expect binds an operation to what its signers saw. The VMID alone doesn't identify a guest, because Proxmox VE reuses it
// within seconds. Missing members (empty or nil) expect nothing. If MACs or Volumes are empty but not nil, the guest must
// have none.
type Expect struct {
	Name       string   `json:"name,omitzero"`        // name (qemu) or hostname (lxc)
	SMBIOSUUID string   `json:"smbios_uuid,omitzero"` // qemu; lower case
	VMGenID    string   `json:"vmgenid,omitzero"`     // qemu; lower case
	Digest     string   `json:"digest,omitzero"`      // the host's SHA-1 of the configuration file, lower-case hex
	WritID     string   `json:"writ_id,omitzero"`     // marker in the description: 32 lower-case hex digits
	Status     string   `json:"status,omitzero"`      // running or stopped
	CTime      *int64   `json:"ctime,omitzero"`       // qemu: creation time of the configuration, UNIX seconds
	MACs       []string `json:"macs,omitzero"`        // upper case, in order of the interfaces
	Volumes    []string `json:"volumes,omitzero"`     // sorted volume ids without duplicates

	// UID and RTime identify a guest in Proxmox VE 9.3 and later. RTime is in UNIX milliseconds.
	UID   string `json:"uid,omitzero"`
	RTime int64  `json:"rtime,omitzero"`

	// Run is what a stop, shutdown or reboot ends. Documents without it are for any run.
	Run *RunExpect `json:"run,omitzero"`

	// Set for classes that act on one of these.
	Snapshot *SnapshotExpect `json:"snapshot,omitzero"`
	Archive  *VolumeExpect   `json:"archive,omitzero"` // the backup that is restored
	Volume   *VolumeExpect   `json:"volume,omitzero"`  // the volume or backup that is deleted
	Pool     *PoolExpect     `json:"pool,omitzero"`
	Disk     *DiskExpect     `json:"disk,omitzero"`

	// Plan is the SHA-256 digest of the op.Plan that the signers saw, in lower-case hex. The operation must destroy
	// exactly the same things.
	Plan string `json:"plan,omitzero"`
}

// Identity returns the identity that is expected of a guest.
func (e Expect) Identity(g op.Guest) op.Identity {
	id := op.Identity{Guest: g, Name: e.Name, SMBIOSUUID: e.SMBIOSUUID, VMGenID: e.VMGenID, WritID: e.WritID, MACs: e.MACs}
	id.UID, id.RTime = e.UID, e.RTime
	if e.CTime != nil {
		id.CTime = *e.CTime
	}
	return id
}

// SnapshotExpect distinguishes a snapshot from others with the same name.
type SnapshotExpect struct {
	Time int64 `json:"time"` // creation time, UNIX seconds (Proxmox VE: snaptime)
}

// VolumeExpect distinguishes a volume or backup from others with the same id.
type VolumeExpect struct {
	Size int64 `json:"size"` // bytes
	// CTime is missing if the storage has none (ZFS, RBD).
	CTime *int64 `json:"ctime,omitzero"` // UNIX seconds
}

// PoolExpect distinguishes a pool from others with the same name.
type PoolExpect struct {
	Size    int64    `json:"size"`    // bytes
	Members []string `json:"members"` // sorted device paths without duplicates
}

// DiskExpect distinguishes a disk from others with the same path. Serial or WWN is required.
type DiskExpect struct {
	Serial string `json:"serial,omitzero"`
	WWN    string `json:"wwn,omitzero"`
	Model  string `json:"model,omitzero"`
	Size   int64  `json:"size"` // bytes
}

// Lengths in hex digits.
const (
	sha1Digits   = 40
	sha256Digits = 64
	writIDDigits = 32
)

// check rejects expectations that are invalid, don't apply to the target, or lack what the class requires.
func (e Expect) check(in op.Intent, inBin bool) error {
	if err := e.checkForm(); err != nil {
		return err
	}
	class, target := in.Class, in.Target
	if target.Guest == nil && !e.ofGuest().isZero() {
		return malformed("expect", "the target is not a guest, so it has none of a guest's members")
	}
	if target.Guest != nil && target.Guest.Type == op.LXC {
		if err := e.checkContainer(); err != nil {
			return err
		}
	}
	if err := cmp.Or(e.checkRun(in), e.checkSubject(in)); err != nil {
		return err
	}
	// Benign operations destroy nothing if they hit another guest. checkSubject has checked other targets.
	if class.Benign() || target.Guest == nil {
		return nil
	}
	return e.checkIdentifies(class, target.Guest.Type, inBin)
}

// ofGuest returns only the members about a guest.
func (e Expect) ofGuest() Expect {
	e.Snapshot = nil
	e.Archive = nil
	e.Volume = nil
	e.Pool = nil
	e.Disk = nil
	e.Plan = ""
	return e
}

func (e Expect) isZero() bool {
	return reflect.ValueOf(e).IsZero()
}

func (e Expect) clone() Expect {
	e.CTime = op.CloneOf(e.CTime)
	e.MACs, e.Volumes = slices.Clone(e.MACs), slices.Clone(e.Volumes)
	e.Run = op.CloneOf(e.Run)
	e.Snapshot = op.CloneOf(e.Snapshot)
	e.Disk = op.CloneOf(e.Disk)
	e.Archive, e.Volume = e.Archive.clone(), e.Volume.clone()
	e.Pool = op.CloneOf(e.Pool)
	if e.Pool != nil {
		e.Pool.Members = slices.Clone(e.Pool.Members)
	}
	return e
}

// checkIdentifies rejects expectations that don't distinguish the guest from a later one with the same VMID. A
// virtual machine with neither a UUID nor a generation id is identified like a container. The marks of the recycle bin
// change the digest, and the notes may have no room for a writ_id. The fingerprint on record then takes their place.
func (e Expect) checkIdentifies(class op.Class, kind op.GuestType, inBin bool) error {
	missing := func(field, what string) error {
		return malformed(field, "missing: %s of a guest of type %s must expect %s", class, kind, what)
	}
	if e.Volumes == nil {
		return missing("expect.volumes", "its volumes ([] if it has none)")
	}
	switch {
	case kind == op.QEMU && (e.SMBIOSUUID != "" || e.VMGenID != ""):
	case kind == op.QEMU && len(e.MACs) == 0 && e.CTime == nil:
		return missing("expect.smbios_uuid", "its SMBIOS UUID, or if it has none, its generation id, its MAC addresses or its ctime")
	case kind != op.QEMU && e.Name == "":
		return missing("expect.name", "its hostname")
	case e.MACs == nil:
		return missing("expect.macs", "its MAC addresses ([] if it has none)")
	case e.Digest == "" && e.WritID == "" && !inBin:
		return missing("expect.digest", "its config's digest, or instead its writ_id")
	}
	return nil
}

// checkContainer rejects members that only apply to virtual machines.
func (e Expect) checkContainer() error {
	for _, x := range []struct {
		field string
		given bool
	}{
		{"expect.smbios_uuid", e.SMBIOSUUID != ""},
		{"expect.vmgenid", e.VMGenID != ""},
		{"expect.ctime", e.CTime != nil},
	} {
		if x.given {
			return malformed(x.field, "a container (lxc) has no such thing")
		}
	}
	return nil
}

func (e Expect) checkForm() error {
	for _, x := range []struct {
		field, value string
		check        func(string) error
	}{
		{"expect.name", e.Name, checkHostText},
		{"expect.smbios_uuid", e.SMBIOSUUID, checkUUID},
		{"expect.vmgenid", e.VMGenID, checkUUID},
		{"expect.digest", e.Digest, func(s string) error { return checkHex(s, sha1Digits) }},
		{"expect.writ_id", e.WritID, func(s string) error { return checkHex(s, writIDDigits) }},
		{"expect.status", e.Status, checkStatus},
		{"expect.plan", e.Plan, func(s string) error { return checkHex(s, sha256Digits) }},
	} {
		if x.value == "" {
			continue
		}
		if err := x.check(x.value); err != nil {
			return &MalformedError{Field: x.field, Why: err.Error()}
		}
	}

	if e.CTime != nil && (*e.CTime < 1 || *e.CTime > maxInteger) {
		return malformed("expect.ctime", "%d is not a time in UNIX seconds", *e.CTime)
	}
	if field, err := checkRegistration(e.UID, e.RTime); err != nil {
		return malformed("expect."+field, "%v", err)
	}

	if err := checkList("expect.macs", e.MACs, checkMAC); err != nil {
		return err
	}
	if err := checkList("expect.volumes", e.Volumes, checkHostText); err != nil {
		return err
	}
	return checkSorted("expect.volumes", "volume ids", e.Volumes)
}

// checkRegistration returns what is wrong with a guest's uid or rtime, and in which of them. Both may be missing.
func checkRegistration(uid string, rtime int64) (field string, err error) {
	switch {
	case uid != "" && !op.IsUID(uid):
		return "uid", fmt.Errorf("%s is not 20 characters of a-z and 2-7", quote(uid))
	case rtime < 0 || rtime > maxInteger:
		return "rtime", fmt.Errorf("%d is not a time in UNIX milliseconds", rtime)
	case rtime != 0 && uid == "":
		return "uid", errors.New("missing: an rtime belongs to a uid")
	}
	return "", nil
}

func checkSorted(field, what string, items []string) error {
	for i := 1; i < len(items); i++ {
		if items[i-1] >= items[i] {
			return malformed(fmt.Sprintf("%s[%d]", field, i),
				"%s does not sort after the one before it: sorted %s, each once, are required", quote(items[i]), what)
		}
	}
	return nil
}

func checkHostText(s string) error { return checkText(s, MaxTextBytes) }

func checkStatus(s string) error {
	if !slices.Contains([]string{"running", "stopped"}, s) {
		return fmt.Errorf("%s is neither running nor stopped", quote(s))
	}
	return nil
}

func checkList(field string, items []string, check func(string) error) error {
	if len(items) > MaxListItems {
		return malformed(field, "%d items, at most %d are allowed", len(items), MaxListItems)
	}
	for i, item := range items {
		if err := check(item); err != nil {
			return malformed(fmt.Sprintf("%s[%d]", field, i), "%v", err)
		}
	}
	return nil
}
