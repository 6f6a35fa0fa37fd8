package inventory

import (
	"maps"
	"math"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/op"
)

// Sizes returns the size of each volume for which the configuration states one. A volume can be attached twice. A resize
// only updates one entry, and only grows the volume, so the larger size is right.
func (c GuestConfig) Sizes() map[string]int64 {
	sizes := make(map[string]int64)
	for key, volid := range c.Drives {
		if n, ok := ParseSize(c.DriveOption(key, "size")); ok {
			sizes[volid] = max(n, sizes[volid])
		}
	}
	return sizes
}

// ExpectedSizes returns the sizes that volumes on storages must have, as far as the configuration states them. The host
// doesn't update the sizes of cloud-init disks, and writes fixed ones for EFI and TPM disks, however large their storage
// made them (qemu-server QemuServer.pm#update_disk_config, #update_efidisk_size, #update_tpmstate_size).
func (c GuestConfig) ExpectedSizes() map[string]int64 {
	sizes := c.Sizes()
	for key, volid := range c.Drives {
		if !c.statesSize(key) {
			delete(sizes, volid)
		}
	}
	return sizes
}

func (c GuestConfig) statesSize(key string) bool {
	return !strings.HasPrefix(key, "efidisk") && !strings.HasPrefix(key, "tpmstate") && c.DriveOption(key, "media") != "cdrom"
}

// driveSizes implements op.DriveSizes.
type driveSizes struct {
	config GuestConfig
	notes  GuestNotes
}

func (d *driveSizes) SizeOf(volid string) int64 { return d.config.ExpectedSizes()[volid] }

// Attaches reports whether a volume is one of the guest's disks, and not merely listed as unused.
func (d *driveSizes) Attaches(volid string) bool {
	for key, id := range d.config.Drives {
		if id == volid && !strings.HasPrefix(key, "unused") && d.config.DriveOption(key, "media") != "cdrom" {
			return true
		}
	}
	return false
}

func (d *driveSizes) MatchesWith(sizes map[string]int64, fingerprint string) bool {
	c := d.config
	c.Raw = maps.Clone(c.Raw)
	for key, volid := range c.Drives {
		size, replaced := sizes[volid]
		if !replaced {
			continue
		}
		drive := strings.Replace(c.Option(key), "size="+c.DriveOption(key, "size"), "size="+strconv.FormatInt(size, 10), 1)
		c.Raw[key], _ = jsontext.AppendQuote(nil, drive) // an error only reports invalid UTF-8
	}
	return c.withFingerprints(op.ConfigSeen{}, d.notes).Matches(fingerprint)
}

// DriveOption returns an option of a drive or mount point; empty if it isn't set.
func (c GuestConfig) DriveOption(key, name string) string {
	option, _ := Property(c.Option(key), name)
	return option
}

// ParseSize reads a size as the host writes it into a configuration, such as 32G
// or 528K (pve-common JSONSchema.pm#parse_size).
func ParseSize(text string) (int64, bool) {
	shift := 0
	if i := strings.IndexAny(text, "KMGT"); i >= 0 && i == len(text)-1 {
		shift = 10 * (1 + strings.IndexByte("KMGT", text[i]))
		text = text[:i]
	}
	if whole, err := strconv.ParseInt(text, 10, 64); err == nil && whole >= 0 && whole <= math.MaxInt64>>shift {
		return whole << shift, true
	}
	f, err := strconv.ParseFloat(text, 64)
	inRange := f >= 0 && f < float64(int64(math.MaxInt64)>>shift) // false for NaN
	if err != nil || !inRange {
		return 0, false
	}
	return int64(f * float64(int64(1)<<shift)), true
}

var _ op.DriveVolumes = (*driveSizes)(nil)
