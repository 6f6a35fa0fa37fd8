package host

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A BackupQuery describes the backup without which a guest in the recycle bin isn't destroyed.
type BackupQuery struct {
	Target   op.Target
	Since    time.Time // it began after that
	Volumes  []string  // that it holds
	Verified bool      // by a Proxmox Backup Server
	Protect  bool      // it is protected or, if there is no such backup, its storage would protect it
}

// A Backup is the answer to a [BackupQuery].
type Backup struct {
	Seen  *op.BackupSeen // nil if there is none
	Node  string         // can read it
	Lacks string         // why there is none, for people
}
