package pvesim

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// After its answer, a node waits before it goes down. A reboot then takes bootTime.
const (
	commandDelay = 2 * time.Second
	bootTime     = 30 * time.Second
)

// A NodeCommand is a shell that a node has opened, or a reboot or shutdown that it has accepted.
type NodeCommand struct {
	Path, Auth string
	Params     map[string]string
}

// NodeCommands returns the commands so far, oldest first.
func (s *Sim) NodeCommands() (all []NodeCommand) {
	s.clock.Do(func() { all = slices.Clone(s.commands) })
	return all
}

func (c *call) recordCommand() {
	c.s.commands = append(c.s.commands, NodeCommand{Path: c.Path, Auth: c.Auth, Params: c.Params})
}

// commandNode is POST /nodes/{node}/status. It answers at once, without a task. (pve-manager: PVE::API2::Nodes#node_cmd)
func commandNode(c *call) {
	c.recordCommand()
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
