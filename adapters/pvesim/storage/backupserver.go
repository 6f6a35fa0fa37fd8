package storage

import "time"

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
	// PerRead is how long each list takes besides, and each read of a backup's configuration.
	PerRead time.Duration `json:"per_read,omitempty"` // nanoseconds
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
