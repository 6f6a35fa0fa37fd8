package op

import (
	"slices"
	"strings"
)

// OnBackupServer reports whether a volume's id is that of a guest's backup on a Proxmox Backup Server.
func OnBackupServer(volid string) bool {
	_, name, _ := strings.Cut(volid, ":")
	return strings.HasPrefix(name, "backup/vm/") || strings.HasPrefix(name, "backup/ct/")
}

// SizesMatch reports whether two sizes can be those of the same volume. On a backup server, id and time identify a backup, and its
// size changes with notes and verifications. An unfinished backup has the size 1, and never matches a finished one.
func SizesMatch(volid string, a, b int64) bool {
	bothFinished := a > 1 && b > 1
	return a == b || (OnBackupServer(volid) && bothFinished)
}

// WithSignedSize returns the plan as it was while its target volume had the signed size, provided that the sizes match.
func (p Plan) WithSignedSize(signed int64) Plan {
	p.TakesAway = slices.Clone(p.TakesAway)
	for i, item := range p.TakesAway {
		if item.Name == p.Target.Volume && item.Size != nil && SizesMatch(item.Name, signed, *item.Size) {
			p.TakesAway[i].Size = &signed
		}
	}
	return p
}
