package inventory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// PlanDetach implements host.Detacher.
func (cl *Cluster) PlanDetach(ctx context.Context, target op.Target, drives []string) (host.DetachPlan, error) {
	seen, config, err := cl.ReadGuestConfig(ctx, target)
	plan := host.DetachPlan{Seen: seen}
	isOther := func(key string) bool { return !config.holdsForeignDisk(key) }
	if err != nil || seen.Node != target.Node || slices.ContainsFunc(drives, isOther) {
		return plan, err
	}
	for _, key := range drives {
		plan.Volumes = append(plan.Volumes, config.Drives[key])
	}
	plan.After = config.fingerprintWithout(drives)
	return plan, nil
}

// holdsForeignDisk reports whether a drive holds a disk that provably has another VMID. The host frees a cloud-init disk when it
// is detached, whichever guest owns it (qemu-server QemuServer.pm#vmconfig_register_unused_drive).
func (c *GuestConfig) holdsForeignDisk(key string) bool {
	volid := c.Drives[key]
	if volid == "" || strings.HasPrefix(volid, "/") || strings.Contains(volid, "cloudinit") || c.DriveOption(key, "media") == "cdrom" {
		return false
	}
	owner := cmp.Or(c.Owners[volid], op.ParseVolumeID(volid).DiskOwner)
	return owner != 0 && owner != c.Seen.VMID && !slices.Contains(c.Seen.Volumes, volid)
}

// fingerprintWithout returns the fingerprint that the configuration has once drives with foreign disks are detached.
func (c *GuestConfig) fingerprintWithout(drives []string) string {
	next := GuestConfig{Seen: c.Seen, Raw: maps.Clone(c.Raw), showsEnv: c.showsEnv}
	for _, key := range slices.Sorted(slices.Values(drives)) {
		delete(next.Raw, key)
		if c.Seen.Type == op.LXC {
			next.addUnused(c.Drives[key])
		}
	}
	// The host takes the drives out of the boot order (qemu-server API2/Qemu.pm#update_vm_api).
	listed, _ := Property(c.Option("boot"), "order")
	order := strings.Split(listed, ";")
	rest := slices.DeleteFunc(slices.Clone(order), func(key string) bool { return slices.Contains(drives, key) })
	switch len(rest) {
	case len(order):
	case 0: // it writes an empty value, and reads that back as a space
		next.setOption("boot", " ")
	default:
		next.setOption("boot", "order="+strings.Join(rest, ";"))
	}
	return next.fingerprint(ReadNotes(c.Option("description")))
}

// addUnused lists a volume as unused. A container does that with any volume that it detaches, also with another guest's
// (pve-container LXC/Config.pm#vmconfig_apply_pending).
func (c *GuestConfig) addUnused(volid string) {
	for key := range c.Raw {
		if detachedKey.MatchString(key) && DriveVolume(c.Option(key)) == volid {
			return
		}
	}
	for n := 0; ; n++ {
		if key := "unused" + strconv.Itoa(n); c.Raw[key] == nil {
			c.setOption(key, volid)
			return
		}
	}
}

func (c *GuestConfig) setOption(key, value string) {
	c.Raw[key], _ = jsontext.AppendQuote(nil, value) // an error only reports invalid UTF-8
}
