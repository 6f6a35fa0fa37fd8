package op

// BackupSeen is a backup that was made of a guest while it was in the recycle bin.
type BackupSeen struct {
	ID    string `json:"id"`
	Began int64  `json:"began"` // UNIX seconds, by the host's clock
	// Verified reports whether a Proxmox Backup Server has verified it.
	Verified bool `json:"verified,omitzero"`
	// Protected is only recorded if the policy demands it.
	Protected bool `json:"protected,omitzero"`
	// Volumes are the guest's volumes that it can restore, sorted.
	Volumes []string `json:"volumes"`
}
