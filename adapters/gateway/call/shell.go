package call

import (
	"maps"
	"regexp"
	"slices"
)

// shellCommands are the values of cmd (pve-manager API2/Nodes.pm#shell_cmd_map).
var shellCommands = []string{"login", "upgrade", "ceph_install"}

// proxyAddress matches the name or IP address of a SPICE proxy.
var proxyAddress = regexp.MustCompile(`^[A-Za-z0-9.:\[\]-]{1,255}$`)

// opensShell makes a host-call of a shell on a node. The gateway lets it pass instead if the policy says so.
func opensShell(m matched) Verdict {
	switch {
	case m.Params.Has("cmd") && !slices.Contains(shellCommands, m.Params.Get("cmd")):
		return refuse("cmd: must be login, upgrade or ceph_install")
	case m.Params.Get("cmd-opts") != "":
		return refuse("cmd-opts: writ doesn't record a command's arguments: open a shell, and type the command there")
	case m.Params.Has("proxy") && !proxyAddress.MatchString(m.Params.Get("proxy")):
		return refuse("proxy: must be a host name or an IP address")
	}
	// The window may have another size when the call is repeated, so an approved shell gets the default size.
	m.Params = maps.Clone(m.Params)
	for _, name := range []string{"width", "height", "cmd-opts"} {
		delete(m.Params, name)
	}
	m.checkedValues = []string{"cmd", "proxy"}
	return m.hostCall()
}
