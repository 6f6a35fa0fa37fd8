package guest

import (
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// privilegesToEdit lists the privileges of which PUT config needs one. Each key then needs its own.
var privilegesToEdit = map[cluster.GuestKind][]string{
	cluster.QEMU: {
		"VM.Config.Disk", "VM.Config.CDROM", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network",
		"VM.Config.HWType", "VM.Config.Options", "VM.Config.Cloudinit",
	},
	cluster.LXC: {"VM.Config.Disk", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network", "VM.Config.Options"},
}

// configSchema returns the schema of a config key, for create and PUT.
func configSchema(kind cluster.GuestKind) func(name string) (cluster.Param, bool) {
	known := qemuKeys
	if kind == cluster.LXC {
		known = lxcKeys
	}
	return func(name string) (cluster.Param, bool) {
		if p, ok := known[name]; ok {
			return p, true
		}
		m := cluster.Numbered.FindStringSubmatch(name)
		if m == nil {
			return cluster.Param{}, false
		}
		container := m[1] == "mp" || m[1] == "dev"
		common := m[1] == "net" || m[1] == "unused"
		return cluster.StringParam, common || container == (kind == cluster.LXC)
	}
}

var qemuKeys = map[string]cluster.Param{
	"acpi": cluster.BooleanParam, "agent": cluster.StringParam, "args": cluster.StringParam, "autostart": cluster.BooleanParam,
	"balloon": cluster.NaturalParam, "bios": cluster.StringParam, "boot": cluster.StringParam,
	"bootdisk": cluster.StringParam, "cores": cluster.PositiveParam, "cpu": cluster.StringParam,
	"cpulimit": cluster.StringParam, "cpuunits": cluster.IntegerParam,
	"description": {Kind: "string", MaxLen: 8192}, "efidisk0": cluster.StringParam, "freeze": cluster.BooleanParam,
	"hookscript": cluster.StringParam, "hotplug": cluster.StringParam, "keyboard": cluster.StringParam, "kvm": cluster.BooleanParam,
	"localtime": cluster.BooleanParam,
	"lock": cluster.EnumParam("backup", "clone", "create", "migrate",
		"rollback", "snapshot", "snapshot-delete", "suspending", "suspended"),
	"machine": cluster.StringParam, "memory": {Kind: "string", Check: checkMemory}, "name": cluster.StringParam,
	"nameserver": cluster.StringParam, "numa": cluster.BooleanParam, "onboot": cluster.BooleanParam,
	"ostype": cluster.StringParam, "protection": cluster.BooleanParam, "reboot": cluster.BooleanParam, "scsihw": cluster.StringParam,
	"searchdomain": cluster.StringParam, "shares": cluster.NaturalParam, "smbios1": cluster.StringParam,
	"sockets": cluster.PositiveParam, "startdate": cluster.StringParam, "startup": cluster.StringParam, "tablet": cluster.BooleanParam,
	"tags": cluster.StringListParam, "template": cluster.BooleanParam,
	"tpmstate0": cluster.StringParam, "vcpus": cluster.PositiveParam, "vga": cluster.StringParam, "vmgenid": cluster.StringParam,
	"watchdog": cluster.StringParam, "rng0": cluster.StringParam, "audio0": cluster.StringParam,
	"ciuser": cluster.StringParam, "cipassword": cluster.StringParam, "cicustom": cluster.StringParam, "citype": cluster.StringParam,
	"sshkeys": cluster.StringParam,
}

var lxcKeys = map[string]cluster.Param{
	"arch": cluster.StringParam, "cmode": cluster.StringParam, "console": cluster.BooleanParam, "cores": cluster.PositiveParam,
	"cpulimit": cluster.StringParam, "cpuunits": cluster.NaturalParam,
	"debug": cluster.BooleanParam, "description": {Kind: "string", MaxLen: 8192},
	"env": cluster.StringParam, "features": cluster.StringParam,
	"hookscript": cluster.StringParam, "hostname": cluster.StringParam,
	"lock": cluster.EnumParam("backup", "create", "destroyed", "disk",
		"fstrim", "migrate", "mounted", "rollback", "snapshot", "snapshot-delete"),
	"memory": {Kind: "integer", Min: new(16)}, "nameserver": cluster.StringParam, "onboot": cluster.BooleanParam,
	"ostype": cluster.StringParam, "protection": cluster.BooleanParam,
	"rootfs": cluster.StringParam, "searchdomain": cluster.StringParam, "startup": cluster.StringParam, "swap": cluster.NaturalParam,
	"tags": cluster.StringListParam, "template": cluster.BooleanParam, "timezone": cluster.StringParam,
	"tty": cluster.NaturalParam, "unprivileged": cluster.BooleanParam,
}

func checkMemory(s string) string {
	first, _, _ := strings.Cut(s, ",")
	first = strings.TrimPrefix(first, "current=")
	if !cluster.IsInteger(first) {
		return "invalid format - format error\nmemory.current: type check ('integer') failed - got '" + first + "'\n"
	}
	return ""
}

// privFor returns the privilege for changing a key.
func privFor(key string) string {
	switch {
	case cluster.DriveKey.MatchString(key) || cluster.UnusedKey.MatchString(key):
		return "VM.Config.Disk"
	case strings.HasPrefix(key, "net"):
		return "VM.Config.Network"
	}
	switch key {
	case "nameserver", "searchdomain", "hostname":
		return "VM.Config.Network"
	case "memory", "balloon", "shares", "swap":
		return "VM.Config.Memory"
	case "cores", "sockets", "cpu", "cpulimit", "cpuunits", "vcpus", "numa":
		return "VM.Config.CPU"
	case "acpi", "args", "bios", "machine", "scsihw", "smbios1", "tablet", "vga", "vmgenid", "watchdog", "rng0", "audio0":
		return "VM.Config.HWType"
	case "ciuser", "cipassword", "cicustom", "citype", "sshkeys":
		return "VM.Config.Cloudinit"
	default:
		return "VM.Config.Options"
	}
}
