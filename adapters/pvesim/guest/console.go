package guest

import (
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// consoleMethod returns the method with which a client asks for a guest's console. Nothing serves the console itself.
// (qemu-server: PVE::API2::Qemu#vncproxy)
func (s *Guests) consoleMethod(kind cluster.GuestKind) cluster.Method {
	return cluster.Post("/nodes/{node}/"+string(kind)+"/{vmid}/vncproxy", cluster.Method{
		Protected: true, Perm: cluster.OnGuest("VM.Console"),
		Params: map[string]cluster.Param{"websocket": cluster.BooleanParam, "generate-password": cluster.BooleanParam},
		Handle: s.with(func(c *call) {
			if c.theGuest(kind) == nil {
				return
			}
			c.ReportAdmission()
			t := c.s.tasks.NewTask(c.Node, "vncproxy", strconv.Itoa(c.VMID()), c.Auth, nil)
			t.Begin()
			t.RunStages()
			c.OK(map[string]any{"port": "5900", "ticket": "PVEVNC:simulated", "user": c.Auth, "upid": t.UPID})
		}),
	})
}
