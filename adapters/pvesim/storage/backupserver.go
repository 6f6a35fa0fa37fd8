package storage

import "time"

// BackupServer is the condition of the Proxmox Backup Server behind a storage.
type BackupServer struct {
	// Silent means that the server doesn't answer, as if it were switched off.
	Silent bool `json:"silent,omitempty"`
	// Hanging means that the server answers, but its datastore's lists don't end.
	Hanging bool `json:"hanging,omitempty"`
	// NoPrune means that the storage's token lacks the right to prune.
	NoPrune bool `json:"no_prune,omitempty"`
	// PerBackup is how long a list takes for each of its backups.
	PerBackup time.Duration `json:"per_backup,omitempty"` // nanoseconds
	// PerRead is the fixed time that each list takes on top of PerBackup. Reading a backup's configuration takes that long, too.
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
