package pvesim

import (
	"cmp"
	"fmt"
	"maps"
	"net"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// shellMethods returns the calls that open a shell on a node (pve-manager API2/Nodes.pm). They answer with a ticket, but there is
// nothing to connect to.
func (s *Sim) shellMethods() []cluster.Method {
	method := func(name string, more map[string]cluster.Param) cluster.Method {
		params := map[string]cluster.Param{
			"cmd": cluster.EnumParam("ceph_install", "login", "upgrade"), "cmd-opts": {Kind: "string", Requires: "cmd"},
		}
		maps.Copy(params, more)
		handle := s.with(func(c *call) { openShell(c, name) })
		return cluster.Post("/nodes/{node}/"+name,
			cluster.Method{Protected: true, Perm: cluster.OnNode("Sys.Console"), Params: params, Handle: handle})
	}
	return []cluster.Method{
		method("termproxy", nil),
		method("vncshell", map[string]cluster.Param{
			"websocket": cluster.BooleanParam,
			"width":     {Kind: "integer", Min: new(16), Max: new(4096)}, "height": {Kind: "integer", Min: new(16), Max: new(2160)},
		}),
		method("spiceshell", map[string]cluster.Param{"proxy": cluster.StringParam}),
	}
}

func openShell(c *call, name string) {
	runsCommand := c.Has("cmd") && c.Params["cmd"] != "login"
	if runsCommand && name != "termproxy" && c.Auth != "root@pam" { // termproxy shows other users a login instead
		c.Forbid("Permission check failed (user != root@pam)")
		return
	}
	c.ReportAdmission()
	c.recordCommand()
	secret := fmt.Sprintf("%x", c.s.cluster.Random.Key())
	if name == "spiceshell" {
		c.s.tasks.Spawn(c.Node, "spiceshell", "", c.Auth, cluster.EndStage())
		proxy := "http://" + net.JoinHostPort(cmp.Or(c.Params["proxy"], c.Node.Name), "3128")
		c.OK(row{"type": "spice", "password": secret, "proxy": proxy, "tls-port": 61000, "title": "Shell on '" + c.Node.Name + "'"})
		return
	}
	t := c.s.tasks.NewTask(c.Node, "vncshell", "", c.Auth, []cluster.Stage{cluster.EndStage()})
	t.Begin()
	t.RunStages()
	c.OK(row{"user": c.Auth, "port": 5900, "upid": t.UPID, "ticket": fmt.Sprintf("PVEVNC:%08X::%s", c.Node.Now().Unix(), secret)})
}
