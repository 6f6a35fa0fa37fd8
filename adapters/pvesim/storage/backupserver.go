package storage

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// BackupServer is the condition of the Proxmox Backup Server behind a storage.
type BackupServer struct {
	// Silent: the server doesn't answer, as if it were switched off.
	Silent bool `json:"silent,omitempty"`
	// Hanging: the server answers, but its datastore's lists don't end.
	Hanging bool `json:"hanging,omitempty"`
	// NoPrune: the storage's token lacks the right to prune.
	NoPrune bool `json:"no_prune,omitempty"`
	// PerBackup is how long a list takes for each of its backups.
	PerBackup time.Duration `json:"per_backup,omitempty"` // nanoseconds
}

// How long a worker of the host waits for a backup server. (pve-storage: PBSPlugin, pbs_api_connect and list_volumes)
const (
	serverConnectTimeout = 7 * time.Second
	serverListTimeout    = 2 * time.Minute
)

// listingBackups returns how long a list of a storage waits for a backup server.
func (s *Storages) listingBackups(c *cluster.Call) time.Duration {
	st := s.Stores[c.Params["storage"]]
	switch {
	case st == nil || st.Type != "pbs" || st.Disabled:
		return 0
	case st.BackupServer.Silent:
		return serverConnectTimeout
	case st.BackupServer.Hanging:
		return serverListTimeout
	}
	return time.Duration(len(st.VolumesOn(c.Node, c.VMID()))) * st.BackupServer.PerBackup
}

// listingContent returns how long a content list takes.
func (s *Storages) listingContent(c *cluster.Call) time.Duration {
	return s.openingImages(c) + s.listingBackups(c)
}

// activatingAll returns how long a status takes. Even for one storage, the host activates all that the parameter content doesn't
// exclude. (pve-storage: PVE::Storage#storage_info)
func (s *Storages) activatingAll(c *cluster.Call) (takes time.Duration) {
	for _, st := range s.Stores {
		wanted := !c.Has("content") || slices.ContainsFunc(cluster.SplitList(c.Params["content"]), st.Allows)
		if wanted && st.BackupServer.Silent && !st.Disabled && !st.Excludes(c.Node) {
			takes += serverConnectTimeout
		}
	}
	return takes
}

// Verify stores the result of a backup server's verification.
func (v *Volume) Verify(result string) {
	growth := 104
	if v.Verification != "" {
		growth = -1
	}

	v.Verification = result
	v.growManifest(growth)
}

// setNotes replaces the notes of a backup.
func (st *Storage) setNotes(v *Volume, notes string) {
	if st.Type == "pbs" {
		v.growManifest(len(notes) - len(v.Notes))
	}
	v.Notes = notes
}

// growManifest changes the size of a backup on a backup server, which includes its manifest. An unfinished backup has none.
func (v *Volume) growManifest(bytes int) {
	if v.Size > 1 {
		v.Size += int64(bytes)
	}
}
