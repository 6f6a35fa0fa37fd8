package inventory

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/writ-pve/writ/domain/op"
)

// A Signer is a person who checks the host before signing, usually with the role PVEAuditor. That role can't list disks or
// backups. Reads for a signer go on without them, and note what was hidden. The service checks all of it before a launch.
type Signer struct {
	// Claimed holds the request's description of each volume, or nil if the request says that it is missing. It replaces the
	// volumes that the signer can't see, so that everything else can be compared.
	Claimed map[string]*op.VolumeSeen

	mu     sync.Mutex
	hidden []op.PlanGap // guarded by mu
}

// tolerates reports whether err only means that a signer lacks a privilege. If so, it notes what was hidden, and the caller can
// continue.
func (s *Signer) tolerates(err error, what string) bool {
	if s == nil || !IsPrivilegeError(err) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	gap := op.PlanGap{Kind: op.GapOther, What: what, Why: "the role PVEAuditor can't show that; the service checks it before it acts"}
	if !slices.Contains(s.hidden, gap) {
		s.hidden = append(s.hidden, gap)
	}
	return true
}

// Hidden returns what the signer couldn't see so far; nothing for a nil Signer.
func (s *Signer) Hidden() []op.PlanGap {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.hidden)
}

// claimedVolume falls back on the request's description of a volume that the signer can't list. If it can't, it returns cause.
// For a backup, only the size comes from the request, unless the preview of a pruning is refused.
func (cl *Cluster) claimedVolume(ctx context.Context, node, volid string, need Need, cause error) (*op.VolumeSeen, error) {
	if cl.Signer == nil {
		return nil, cause
	}

	claimed, ok := cl.Signer.Claimed[volid]
	storage, name, _ := strings.Cut(volid, ":")
	isBackup := strings.HasPrefix(name, "backup/")
	what := "whether " + volid + " is there, and its size"
	if isBackup {
		what = "the size of " + volid
	}
	if !ok || !cl.Signer.tolerates(cause, what) {
		return nil, cause
	}
	if claimed == nil {
		return nil, nil //nolint:nilnil // the volume is missing
	}

	v := &op.VolumeSeen{ID: volid, Size: claimed.Size, CTime: claimed.CTime, Content: "images", VMID: op.ParseVolumeName(name).DiskOwner}
	if !isBackup {
		return v, nil
	}

	v.Content, v.VMID = "backup", op.ParseVolumeName(name).BackupOwner
	rows, err := cl.backupNames(ctx, node, storage, v.VMID, need)
	if _, refused := errors.AsType[noPreviewError](err); refused {
		cl.Signer.tolerates(cause, "whether "+volid+" is there")
		return v, nil
	}

	i := slices.IndexFunc(rows, func(row Volume) bool { return row.VolID == volid && row.CTime != nil })
	if i < 0 {
		return nil, err
	}
	v.CTime, v.Protected = int64(*rows[i].CTime), bool(rows[i].Protected)
	return v, nil
}
