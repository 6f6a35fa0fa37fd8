package host

import (
	"context"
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

// A Backup is the result of a [FindBackup].
type Backup struct {
	Seen  *op.BackupSeen // nil if there is none
	Node  string         // can read it
	Lacks string         // why there is none, for people
}

// FindBackup looks for such a backup. It returns an error if it finds none, but couldn't read everything that may hold one.
type FindBackup func(ctx context.Context, q BackupQuery) (Backup, error)
