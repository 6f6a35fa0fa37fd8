package guest

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Changes that a running machine can't take wait in its config. Starting or stopping it through the API applies them, and so
// does any write to its config while it is stopped. A shutdown from inside doesn't.
// (qemu-server: PVE::QemuServer#vmconfig_hotplug_pending, #vmconfig_apply_pending)
//
// A container's changes are applied however it stops (pve-container: lxc-pve-poststop-hook).

var (
	// fastKeys never wait.
	fastKeys = []string{"description", "hookscript", "lock", "name", "onboot", "protection", "shares", "startup", "tags"}
	// coldKeys always wait, as hotplug of memory and CPUs is off by default.
	coldKeys = []string{"memory", "cores", "sockets", "cpu", "smbios1", "bios", "machine", "scsihw", "vga"}
	// coldContainerKeys wait in a container. Changes of its mount points never wait here.
	coldContainerKeys = []string{"arch", "cmode", "console", "features", "nameserver", "ostype", "searchdomain", "timezone", "tty"}
)

// waits reports whether a change of a key waits for a restart. The value is empty for a deletion.
func (g *Guest) waits(key, value string) bool {
	if !g.Running {
		return false
	}
	if g.Kind == cluster.LXC {
		return slices.Contains(coldContainerKeys, key)
	}
	if slices.Contains(fastKeys, key) || cluster.UnusedKey.MatchString(key) {
		return false
	}
	now := g.Conf.Values[key]
	if cluster.Option(now, "media") == "cdrom" || cluster.Option(value, "media") == "cdrom" {
		return false
	}
	coldBus := strings.HasPrefix(key, "ide") || strings.HasPrefix(key, "sata")
	return g.Conf.Values["hotplug"] == "0" || slices.Contains(coldKeys, key) || coldBus
}

// applyPending applies the pending changes. It returns an error text, by key, for each change that stays pending.
// lacks returns the text for a missing privilege, and freed is called for each deleted volume.
func (g *Guest) applyPending(lacks func(path, privilege string) string, freed func(volid string)) map[string]string {
	failed := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(g.Conf.Pending)) {
		change := g.Conf.Pending[key]
		volid, _, _ := strings.Cut(g.Conf.Values[key], ",")
		own := cluster.DriveKey.MatchString(key) && g.s.storages.OwnerOf(g.Node, volid) == g.VMID
		if own && change.Force {
			if text := lacks("/vms/"+strconv.Itoa(g.VMID), "VM.Config.Disk"); text != "" {
				failed[key] = "unable to apply pending change " + key + " : 403 " + strings.TrimSpace(text) + "\n"
				continue
			}
		}

		g.Conf.Set(key, change.Value)
		delete(g.Conf.Pending, key)
		_, v := g.s.storages.Volume(g.Node, volid)
		forced := own && change.Force
		if forced && v != nil && !g.Conf.Refers(volid) {
			v.Drop()
			freed(volid)
		} else if own {
			g.Conf.AddUnused(volid)
		}
	}
	return failed
}

// applyPendingIn applies the waiting changes in a task that starts or stops the machine.
func (s *Guests) applyPendingIn(t *cluster.Task, g *Guest) {
	g.applyPending(func(_, _ string) string { return "" }, func(volid string) { s.RecordEffect(t, cluster.VolumeFreed, g, volid) })
}

// ShutDownInside stops a guest without a task.
func (g *Guest) ShutDownInside() {
	if g.Kind == cluster.LXC {
		g.applyPending(func(_, _ string) string { return "" }, func(string) {})
	}
	g.Stop()
}

// guestPending lists the config keys, each with the current value and the change that waits.
func guestPending(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		g := c.theGuest(kind)
		if g == nil || !c.mayRead(kind, g.Conf.Values, g.Conf.Next()) {
			return
		}

		byKey := map[string]map[string]any{}
		for key, value := range g.show() {
			byKey[key] = map[string]any{"key": key, "value": value}
		}
		delete(byKey, "lxc") // the host leaves out raw lines (pve-guest-common: PVE::GuestHelpers#config_with_pending_array)

		next := cluster.JSONValues(kind, g.Conf.Next())
		for key, change := range g.Conf.Pending {
			if byKey[key] == nil {
				byKey[key] = map[string]any{"key": key}
			}
			switch {
			case change.Force:
				byKey[key]["delete"] = 2
			case change.Value == "":
				byKey[key]["delete"] = 1
			default:
				byKey[key]["pending"] = next[key]
			}
		}

		if c.refuseVariables() != "" {
			delete(byKey, "env")
		}

		rows := []map[string]any{}
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			rows = append(rows, byKey[key])
		}
		c.OK(rows)
	}
}
