package call

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// nodeRows are about nodes themselves.
var nodeRows = map[string]rule{
	"POST /nodes/{node}/aplinfo":                         passes,
	"POST /nodes/{node}/apt/repositories":                passes,
	"PUT /nodes/{node}/apt/repositories":                 passes,
	"POST /nodes/{node}/apt/update":                      passes,
	"DELETE /nodes/{node}/certificates/acme/certificate": passes,
	"POST /nodes/{node}/certificates/acme/certificate":   passes,
	"PUT /nodes/{node}/certificates/acme/certificate":    passes,
	"DELETE /nodes/{node}/certificates/custom":           passes,
	"POST /nodes/{node}/certificates/custom":             passes,
	"PUT /nodes/{node}/config":                           passes,
	"PUT /nodes/{node}/dns":                              passes,
	"POST /nodes/{node}/execute":                         refused("it runs other calls: send each of them by itself"),
	"PUT /nodes/{node}/firewall/options":                 passes,
	"POST /nodes/{node}/firewall/rules":                  passes,
	"DELETE /nodes/{node}/firewall/rules/{pos}":          passes,
	"PUT /nodes/{node}/firewall/rules/{pos}":             passes,
	"POST /nodes/{node}/hosts":                           passes,
	"PUT /nodes/{node}/maintenance":                      changesMaintenance,
	"POST /nodes/{node}/migrateall":                      migratesMany,
	"DELETE /nodes/{node}/network":                       passes,
	"POST /nodes/{node}/network":                         passes,
	"PUT /nodes/{node}/network":                          passes,
	"DELETE /nodes/{node}/network/{iface}":               passes,
	"PUT /nodes/{node}/network/{iface}":                  passes,
	"POST /nodes/{node}/services/{service}/reload":       passes,
	"POST /nodes/{node}/services/{service}/restart":      passes,
	"POST /nodes/{node}/services/{service}/start":        passes,
	"POST /nodes/{node}/services/{service}/stop":         refused("guests may depend on the service: stop it on the node"),
	"POST /nodes/{node}/spiceshell":                      opensShell,
	"POST /nodes/{node}/startall":                        passes,
	"POST /nodes/{node}/status":                          stopsNode,
	"POST /nodes/{node}/stopall":                         shutsDownMany,
	"DELETE /nodes/{node}/subscription":                  passes,
	"POST /nodes/{node}/subscription":                    passes,
	"PUT /nodes/{node}/subscription":                     passes,
	"POST /nodes/{node}/suspendall":                      suspendsMany,
	"DELETE /nodes/{node}/tasks/{upid}":                  stopsTask,
	"POST /nodes/{node}/termproxy":                       opensShell,
	"PUT /nodes/{node}/time":                             passes,
	"POST /nodes/{node}/vncshell":                        opensShell,
	"POST /nodes/{node}/wakeonlan":                       passes,
}

// stopsTask refuses to stop destructive tasks: they would end half-way, and some continue anyway. A restore to a free number
// destroys nothing, but only the gateway that forwarded it can tell it from a restore over a guest.
func stopsTask(m matched) Verdict {
	upid := m.named["upid"]
	for _, d := range class.All() {
		for _, r := range d.Requests {
			if d.Takes == class.TakesNothing || !strings.Contains(upid, ":"+r.Task+":") {
				continue
			}
			no := refuse("a %s would be left half done: if it is still running, wait until it ends, or stop it on the node itself", r.Task)
			if d.Name != string(op.RestoreOverwrite) {
				return no
			}
			return m.depends(func(h Host) (Verdict, error) {
				if h.MakesGuest(upid) {
					return Verdict{Kind: Passes}, nil
				}
				return no, nil
			})
		}
	}
	return Verdict{Kind: Passes}
}

// shellCommands are the values of cmd (pve-manager API2/Nodes.pm#shell_cmd_map).
var shellCommands = []string{"login", "upgrade", "ceph_install"}

// proxyAddress matches the name or IP address of a SPICE proxy.
var proxyAddress = regexp.MustCompile(`^[A-Za-z0-9.:\[\]-]{1,255}$`)

// opensShell makes a host-call of a shell on a node. The gateway lets it pass instead if the policy says so.
func opensShell(m matched) Verdict {
	switch {
	case m.Params.Has("cmd") && !slices.Contains(shellCommands, m.Params.Get("cmd")):
		return refuse("cmd: must be login, upgrade or ceph_install")
	case m.Params.Get("cmd-opts") != "" && m.Params.Get("cmd") == "ceph_install":
		return refuse("cmd-opts: writ doesn't record a command's arguments, so the Ceph wizard can't install Ceph: " +
			"open a shell, run pveceph install, and then return to the wizard")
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
