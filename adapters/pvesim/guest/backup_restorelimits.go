package guest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// This file has what a restore refuses or drops for every caller but root@pam itself.

// refuseSettings returns why the task's user may not restore the archive's settings, or "".
func (r *restore) refuseSettings(t *cluster.Task) string {
	if t.User == cluster.RootUser {
		return ""
	}
	rights, config := &cluster.Rights{Config: t.Node.Users(), ID: t.User}, r.header.Config
	for _, key := range slices.Sorted(maps.Keys(config)) {
		if text := r.refuseSetting(rights, key, cmp.Or(r.given[key], config[key])); text != "" {
			return text
		}
	}
	return ""
}

// (qemu-server: PVE::QemuServer#check_restore_permissions, #parse_backup_hints; pve-container: PVE::API2::LXC#create_vm)
func (r *restore) refuseSetting(rights *cluster.Rights, key, value string) string {
	first, _, _ := strings.Cut(value, ",")
	kind, mapping := strings.TrimRight(key, "0123456789"), cluster.Option(value, "mapping")
	switch {
	case kind == "net":
		return refuseNetwork(rights, value)
	case kind == "mp" && strings.HasPrefix(value, "/") && r.given["rootfs"] == "":
		return "restoring '" + key + "' to bind mount is only possible for root"
	case mapping != "":
		return forbidden(rights, "/mapping/"+strings.TrimPrefix(kind, "host")+"/"+mapping, "Mapping.Use")
	case kind == "usb" && !strings.EqualFold(cmp.Or(cluster.Option(value, "host"), first), "spice"):
		return "only root can set '" + key + "' config for real devices"
	case kind == "hostpci":
		return "only root can set '" + key + "' config for non-mapped devices"
	case kind == "virtiofs":
		return forbidden(rights, "/mapping/dir/"+cmp.Or(cluster.Option(value, "dirid"), first), "Mapping.Use")
	case kind == "rng" && strings.Contains(value, "/dev/hwrng"):
		return forbidden(rights, "/mapping/hwrng", "Mapping.Use")
	case cluster.DriveKey.MatchString(key) && strings.Contains(first, "-cloudinit"):
		return forbidden(rights, "/storage/"+cmp.Or(r.store, storage.StorageOf(first)), "Datastore.AllocateSpace")
	}
	return ""
}

// refuseNetwork checks a bridge or its VLANs. The simulator has no zones, so every bridge that isn't named vmbrN is in the zone "sdn".
// (pve-guest-common: PVE::GuestHelpers#check_vnet_access)
func refuseNetwork(rights *cluster.Rights, value string) (text string) {
	bridge := cluster.Option(value, "bridge")
	path := "/sdn/zones/sdn/" + bridge
	if strings.HasPrefix(bridge, "vmbr") {
		path = "/sdn/zones/localnetwork/" + bridge
	}
	vlans := cluster.SplitList(cluster.Option(value, "tag") + ";" + cluster.Option(value, "trunks"))
	if bridge != "" && len(vlans) == 0 {
		return forbidden(rights, path, "SDN.Use")
	}
	for _, vlan := range vlans {
		text = cmp.Or(text, forbidden(rights, path+"/"+vlan, "SDN.Use"))
	}
	return text
}

// forbidden returns the error of a task that lacks a privilege, or "".
func forbidden(rights *cluster.Rights, path, privilege string) string {
	if text := rights.All(path, privilege); text != "" {
		return "403 " + text
	}
	return ""
}

// exceedsDefaultIDMap reports whether unpacking fails. Archives have no files here, so one with a large id map is assumed to use it.
func (r *restore) exceedsDefaultIDMap(t *cluster.Task) bool {
	idMap := r.header.Config["lxc.idmap"]
	count, _ := strconv.Atoi(idMap[strings.LastIndex(idMap, " ")+1:])
	return t.User != cluster.RootUser && count > 1<<16
}

// dropSettings removes the settings of a container that only root@pam gets back.
// (pve-container: PVE::LXC::Create#sanitize_and_merge_config)
func (r *restore) dropSettings(t *cluster.Task, values map[string]string) {
	if t.User == cluster.RootUser {
		return
	}

	for key, value := range values {
		if strings.TrimRight(key, "0123456789") == "net" && cluster.Option(value, "bridge") == "" {
			t.Print("Exiting subroutine via next at /usr/share/perl5/PVE/LXC.pm")
			delete(values, key)
		}
	}

	raw := slices.DeleteFunc(slices.Sorted(maps.Keys(values)), func(key string) bool {
		return !strings.HasPrefix(key, "lxc.") || key == "lxc.environment.runtime"
	})
	if len(raw) > 0 {
		t.Warn("skipping custom lxc options, restore manually as root:")
	}
	for _, key := range raw {
		t.Print(key + ": " + values[key])
		delete(values, key)
	}
}
