package service

import "github.com/writ-pve/writ/cmd/writ/internal/thisnode"

// ownPorts returns the node on which the service runs, or "", and the ports that people use there.
func (s *Service) ownPorts() (node string, ports []int) {
	return thisnode.Name(), s.opts.Config.PublicPorts()
}
