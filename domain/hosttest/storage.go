package hosttest

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Backups holds the newest backup, which counts for any guest.
type Backups struct {
	Newest    *op.BackupSeen
	ListError error
	Searches  int
	DeletedAt int // the search from which on the backup is deleted; 0: none

	Protects     int   // requests to protect it
	ProtectError error // fails them without an effect
}

// FindBackup implements request.Host.
func (h *Host) FindBackup(_ context.Context, q host.BackupQuery) (host.Backup, error) {
	h.Lock()
	defer h.Unlock()
	b := &h.Backups
	b.Searches++
	if b.Searches == b.DeletedAt {
		b.Newest = nil
	}
	switch {
	case b.ListError != nil:
		return host.Backup{}, b.ListError
	case b.Newest == nil || !time.Unix(b.Newest.Began, 0).After(q.Since):
		return host.Backup{Lacks: "none was made since"}, nil
	case q.Verified && !b.Newest.Verified:
		return host.Backup{Lacks: "it is not verified yet"}, nil
	}
	return host.Backup{Seen: op.CloneOf(b.Newest), Node: "pve1"}, nil
}

// A backupProtector executes backup-protect.
type backupProtector struct{ *Host }

func (backupProtector) Observe(_ context.Context, a host.Attempt) (op.Observed, error) {
	v := &op.VolumeSeen{ID: a.Intent.Target.Volume, Size: 9, Content: "backup", VMID: 105}
	return op.Observed{Found: true, Node: "pve1", NodeOnline: true, Quorate: true, Volume: v}, nil
}

func (backupProtector) Request(host.Attempt, op.Observed) (op.Request, string, error) {
	return op.Request{Method: "PUT", Path: "/content"}, "writ@pve!launch", nil
}

func (p backupProtector) Launch(context.Context, host.Attempt, *op.Launching) (string, error) {
	p.Lock()
	defer p.Unlock()
	b := &p.Backups
	b.Protects, b.Newest.Protected = b.Protects+1, b.ProtectError == nil
	return "", b.ProtectError
}

func (p backupProtector) Probe(context.Context, *op.Launching, string, []string) (host.Finding, error) {
	p.Lock()
	defer p.Unlock()
	return findingOf(p.Backups.Newest.Protected), nil
}

func (backupProtector) Fence(context.Context, *op.Launching, *op.Fenced) (host.Fence, error) {
	return host.Fence{Reasons: []string{"nothing holds it back"}}, nil
}

// A volumeDeleter executes volume-delete and storage-wipe. The guests don't change.
type volumeDeleter struct{ *Host }

func (v volumeDeleter) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	t := a.Intent.Target
	if t.Pool != nil {
		_ = clocktest.Clock{}.Wait(context.WithoutCancel(ctx), time.Second) // its survey
		pool := &op.PoolSeen{Pool: *t.Pool, Size: 1 << 40, Members: []string{"/dev/sdb"}}
		return op.Observed{Found: true, Node: t.Node, Pool: pool, NodeOnline: true, Quorate: true}, nil
	}
	v.Lock()
	defer v.Unlock()
	return op.Observed{
		Found: !v.VolumesGone, Node: t.Node, Volume: &op.VolumeSeen{ID: t.Volume, Size: 1 << 30, Content: "images", VMID: 105},
		Plan: v.planDigest(a.Intent), NodeOnline: true, Quorate: true,
	}, v.Unreachable
}

func (volumeDeleter) Request(host.Attempt, op.Observed) (op.Request, string, error) {
	return op.Request{Method: "DELETE", Path: "/content"}, "writ@pve!launch", nil
}

func (v volumeDeleter) Launch(_ context.Context, _ host.Attempt, l *op.Launching) (string, error) {
	if v.Launcher != nil {
		return v.Launcher(v.Host, l)
	}

	const upid = "UPID:pve1:00000001:00000001:386D4380:imgdel:105@local-lvm:writ@pve!launch:"
	v.Do(func(h *Host) { h.Tasks[upid] = host.Task{Phase: host.TaskEnded, ExitStatus: "OK"} })
	return upid, nil
}

func (volumeDeleter) Probe(context.Context, *op.Launching, string, []string) (host.Finding, error) {
	return findingOf(true), nil
}
