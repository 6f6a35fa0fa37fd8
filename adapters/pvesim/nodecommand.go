package pvesim

import (
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// After its answer, a node waits before it goes down. A reboot then takes bootTime.
const (
	commandDelay = 2 * time.Second
	bootTime     = 30 * time.Second
)

// commandNode is POST /nodes/{node}/status. It answers at once, without a task. (pve-manager: PVE::API2::Nodes#node_cmd)
func commandNode(c *call) {
	s, n := c.s, c.Node
	reboot := c.Params["command"] == "reboot"
	s.clock.After(commandDelay, func() {
		s.switchPowerLater(n, false)
		if !reboot {
			return
		}
		s.clock.After(bootTime, func() {
			s.switchPowerLater(n, true)
			for _, g := range s.guests.Guests {
				if g.Node == n && !g.Running && g.Conf.Values["onboot"] == "1" {
					g.Start()
				}
			}
		})
	})
	c.OK(nil)
}

// switchPowerLater is switchPower for callers that hold the mutex.
func (s *Sim) switchPowerLater(n *cluster.Node, up bool) {
	if n.Down != up {
		return
	}
	listen := s.switchPower(n, up)
	s.clock.AfterUnlock(func() { _ = listen() }) // a node that can't get its address back stays unreachable
}
