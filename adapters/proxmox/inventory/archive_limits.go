package inventory

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// This file has the settings that the host only restores for root@pam itself. No token counts as root.

// RootOnly returns the settings because of which a token must not restore the backup over a guest (pve-container
// API2/LXC.pm#create_vm, qemu-server QemuServer.pm#check_mapping_access).
func (a Archive) RootOnly(p op.Params, over op.Observed) (settings []string) {
	for key, value := range a.settings {
		if what := rootOnly(key, value); what != "" {
			settings = append(settings, key+" ("+what+")")
		}
	}
	slices.Sort(settings)
	isPrivileged := a.Guest.Type == op.LXC && a.settings["unprivileged"] != "1"
	if isPrivileged && over.Config.Unprivileged && p.Unprivileged == nil { // that parameter is never false
		settings = append(settings, "a privileged container over an unprivileged one")
	}
	return settings
}

// rootOnly describes a setting that needs root@pam; empty for any other.
func rootOnly(key, value string) string {
	_, mapped := Property(value, "mapping")
	device, named := Property(value, "host")
	if !named {
		device = DriveVolume(value)
	}
	switch kind := strings.TrimRight(key, "0123456789"); {
	case key == "lxc.idmap":
		// The host doesn't refuse this one. It deletes the container, and then unpacks the files with other owners, or fails.
		return "a custom id map"
	case kind == "mp" && strings.HasPrefix(DriveVolume(value), "/"):
		return "a host path"
	case kind == "usb" && !mapped && !strings.EqualFold(device, "spice"), kind == "hostpci" && !mapped:
		return "a device without a mapping"
	}
	return ""
}

// Drops returns the keys that a token's restore leaves out (pve-container LXC/Create.pm#sanitize_and_merge_config).
func (a Archive) Drops() (keys []string) {
	for key, value := range a.settings {
		// The host reads lxc.environment.runtime as the option env, and an id map is an obstacle.
		if isRawSetting(key) && key != "lxc.environment.runtime" && key != "lxc.idmap" {
			keys = append(keys, key)
		}

		// The check of a token's rights skips such a card by mistake (pve-container LXC.pm#check_bridge_access).
		_, hasBridge := Property(value, "bridge")
		if a.Guest.Type == op.LXC && strings.TrimRight(key, "0123456789") == "net" && !hasBridge {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Dropped returns the keys that a restore has left out. Its task's log repeats their lines.
func Dropped(log []string) (keys []string) {
	for _, line := range log {
		if key, _, _ := strings.Cut(line, ":"); isRawSetting(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

func isRawSetting(line string) bool { return strings.HasPrefix(line, "lxc.") }
