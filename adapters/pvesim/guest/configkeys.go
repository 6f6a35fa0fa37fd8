package guest

import (
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/guestcfg"
	"github.com/writ-pve/writ/adapters/pvesim/notation"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
)

// privilegesToEdit lists the privileges of which PUT config needs one. Each key then needs its own.
var privilegesToEdit = map[guestcfg.Kind][]string{
	guestcfg.QEMU: {
		"VM.Config.Disk", "VM.Config.CDROM", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network",
		"VM.Config.HWType", "VM.Config.Options", "VM.Config.Cloudinit",
	},
	guestcfg.LXC: {"VM.Config.Disk", "VM.Config.CPU", "VM.Config.Memory", "VM.Config.Network", "VM.Config.Options"},
}

// configSchema returns the schema of a config key, for create and PUT.
func configSchema(kind guestcfg.Kind) func(name string) (schema.Param, bool) {
	known := qemuKeys
	if kind == guestcfg.LXC {
		known = lxcKeys
	}
	return func(name string) (schema.Param, bool) {
		if p, ok := known[name]; ok {
			return p, true
		}
		m := guestcfg.Numbered.FindStringSubmatch(name)
		if m == nil {
			return schema.Param{}, false
		}
		container := m[1] == "mp" || m[1] == "dev"
		common := m[1] == "net" || m[1] == "unused"
		return schema.String, common || container == (kind == guestcfg.LXC)
	}
}

var qemuKeys = map[string]schema.Param{
	"acpi": schema.Boolean, "agent": schema.String, "args": schema.String, "autostart": schema.Boolean, "balloon": schema.Natural, "bios": schema.String, "boot": schema.String,
	"bootdisk": schema.String, "cores": schema.Positive, "cpu": schema.String, "cpulimit": schema.String, "cpuunits": schema.Integer,
	"description": {Kind: "string", MaxLen: 8192}, "efidisk0": schema.String, "freeze": schema.Boolean, "hookscript": schema.String, "hotplug": schema.String, "keyboard": schema.String, "kvm": schema.Boolean,
	"localtime": schema.Boolean, "lock": schema.Enum("backup", "clone", "create", "migrate", "rollback", "snapshot", "snapshot-delete", "suspending", "suspended"),
	"machine": schema.String, "memory": {Kind: "string", Check: checkMemory}, "name": schema.String, "nameserver": schema.String, "numa": schema.Boolean, "onboot": schema.Boolean,
	"ostype": schema.String, "protection": schema.Boolean, "reboot": schema.Boolean, "scsihw": schema.String, "searchdomain": schema.String, "shares": schema.Natural, "smbios1": schema.String,
	"sockets": schema.Positive, "startdate": schema.String, "startup": schema.String, "tablet": schema.Boolean, "tags": schema.StringList, "template": schema.Boolean,
	"tpmstate0": schema.String, "vcpus": schema.Positive, "vga": schema.String, "vmgenid": schema.String, "watchdog": schema.String, "rng0": schema.String, "audio0": schema.String,
	"ciuser": schema.String, "cipassword": schema.String, "cicustom": schema.String, "citype": schema.String, "sshkeys": schema.String,
}

var lxcKeys = map[string]schema.Param{
	"arch": schema.String, "cmode": schema.String, "console": schema.Boolean, "cores": schema.Positive, "cpulimit": schema.String, "cpuunits": schema.Natural,
	"debug": schema.Boolean, "description": {Kind: "string", MaxLen: 8192}, "env": schema.String, "features": schema.String, "hookscript": schema.String, "hostname": schema.String,
	"lock":   schema.Enum("backup", "create", "destroyed", "disk", "fstrim", "migrate", "mounted", "rollback", "snapshot", "snapshot-delete"),
	"memory": {Kind: "integer", Min: new(16)}, "nameserver": schema.String, "onboot": schema.Boolean, "ostype": schema.String, "protection": schema.Boolean,
	"rootfs": schema.String, "searchdomain": schema.String, "startup": schema.String, "swap": schema.Natural, "tags": schema.StringList, "template": schema.Boolean, "timezone": schema.String,
	"tty": schema.Natural, "unprivileged": schema.Boolean,
}

func checkMemory(s string) string {
	first, _, _ := strings.Cut(s, ",")
	first = strings.TrimPrefix(first, "current=")
	if !notation.IsInteger(first) {
		return "invalid format - format error\nmemory.current: type check ('integer') failed - got '" + first + "'\n"
	}
	return ""
}

// privFor returns the privilege for changing a key.
func privFor(key string) string {
	switch {
	case guestcfg.DriveKey.MatchString(key) || guestcfg.UnusedKey.MatchString(key):
		return "VM.Config.Disk"
	case strings.HasPrefix(key, "net") || key == "nameserver" || key == "searchdomain" || key == "hostname":
		return "VM.Config.Network"
	}
	switch key {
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
