package storage

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// How long a worker of the host waits for a server. (pve-storage: PBSPlugin, pbs_api_connect and list_volumes; NFSPlugin,
// check_connection)
const (
	serverConnectTimeout = 7 * time.Second
	serverListTimeout    = 2 * time.Minute
	shareConnectTimeout  = 10 * time.Second
)

// activating returns how long a node takes to find that a storage's server doesn't answer; 0 if it does.
func (st *Storage) activating(n *cluster.Node) time.Duration {
	switch {
	case st.Disabled || st.Excludes(n):
		return 0
	case st.Silent:
		return shareConnectTimeout
	case st.BackupServer.Silent:
		return serverConnectTimeout
	}
	return 0
}

// waitingForServer returns how long a list of a storage waits for the storage's server.
func (s *Storages) waitingForServer(c *cluster.Call) time.Duration {
	st := s.Stores[c.Params["storage"]]
	switch {
	case st == nil || st.Disabled:
		return 0
	case st.Type != "pbs" || st.activating(c.Node) > 0:
		return st.activating(c.Node)
	case st.BackupServer.Hanging:
		return serverListTimeout
	}
	return st.BackupServer.PerRead + time.Duration(len(st.VolumesOn(c.Node, c.VMID())))*st.BackupServer.PerBackup
}

// listingContent returns how long a content list takes.
func (s *Storages) listingContent(c *cluster.Call) time.Duration {
	return s.openingImages(c) + s.waitingForServer(c)
}

// ReadingConfig returns how long it takes to read the configuration in a backup.
func (s *Storages) ReadingConfig(c *cluster.Call) time.Duration {
	st := s.Stores[StorageOf(c.Params["volume"])]
	if st == nil {
		return 0
	}
	return st.BackupServer.PerRead
}

// activatingAll returns how long a status takes. Even for one storage, the host activates all that the parameter content doesn't
// exclude. (pve-storage: PVE::Storage#storage_info)
func (s *Storages) activatingAll(c *cluster.Call) (takes time.Duration) {
	for _, st := range s.Stores {
		if !c.Has("content") || slices.ContainsFunc(cluster.SplitList(c.Params["content"]), st.Allows) {
			takes += st.activating(c.Node)
		}
	}
	return takes
}
