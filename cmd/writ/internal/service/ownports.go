package service

import (
	"os"
	"path/filepath"
)

// nodeLink leads to a node's own folder, nodes/NAME (pve-cluster pmxcfs.c). Every user can read the link. Tests use another one.
var nodeLink = "/etc/pve/local"

// ownPorts returns the node on which the service runs, or "", and the ports that people use there. The link appears once the
// cluster's file system has started, so it is read each time.
func (s *Service) ownPorts() (node string, ports []int) {
	folder, err := os.Readlink(nodeLink)
	if err != nil {
		return "", nil
	}
	return filepath.Base(folder), s.opts.Config.PublicPorts()
}
