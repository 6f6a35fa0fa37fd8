package service

import (
	"os"
	"path/filepath"

	"github.com/writ-pve/writ/cmd/writ/internal/machine"
)

// ownPorts returns the node on which the service runs, or "", and the ports that people use there. The link appears once the
// cluster's file system has started, so it is read each time.
func (s *Service) ownPorts() (node string, ports []int) {
	folder, err := os.Readlink(machine.NodeFolder)
	if err != nil {
		return "", nil
	}
	return filepath.Base(folder), s.opts.Config.PublicPorts()
}
