package gateway

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// judge returns the final verdict on a write. It returns false if it has answered, because the caller lacks rights or the
// host couldn't be read.
func (g *Gateway) judge(w http.ResponseWriter, r *http.Request, c call.Call) (call.Verdict, bool) {
	v := call.Judge(c)
	if !g.admit(w, r, c, v) {
		return v, false
	}
	if v.Depends == nil {
		return v, true
	}
	who, ok := g.identify(w, r, c)
	if !ok {
		return v, false
	}
	v, err := v.Depends(hostView{g, r, who})
	var no *Refusal
	switch {
	case errors.As(err, &no):
		ReplyError(w, c.Format, no.Status, no.Text, nil)
	case err != nil:
		replyNotDone(w, c, "writ can't see what this call changes", err)
	}
	return v, err == nil
}

// A BackupReader reads backups and their retention as the service: callers can change jobs for guests that they can't see.
type BackupReader interface {
	Retention(ctx context.Context) (retention.Cluster, error)
	RetentionOfPool(ctx context.Context, pool string) (retention.Cluster, error)
	HasNoBackups(ctx context.Context, storage string, vmids []int) bool
	BackupTimes(ctx context.Context, storage string, vmids []int) (map[int][]time.Time, bool)
}

// A hostView reads the host for the verdict on one request.
type hostView struct {
	g   *Gateway
	r   *http.Request
	who Caller
}

var (
	_ call.ClusterHost  = hostView{}
	_ call.AuditingHost = hostView{}
)

// HAConfig implements call.ClusterHost.
func (h hostView) HAConfig(section string) (map[string]retention.Settings, error) {
	if h.g.cfg.HAConfig == nil {
		return map[string]retention.Settings{}, nil
	}
	return h.g.cfg.HAConfig(h.r.Context(), section)
}

// Recycled implements call.ClusterHost.
func (h hostView) Recycled() ([]int, error) {
	if h.g.cfg.Recycled == nil {
		return nil, nil
	}
	all, err := h.g.cfg.Recycled(h.r.Context())
	return slices.Collect(maps.Keys(all)), err
}

// Settings implements call.Host.
func (h hostView) Settings(path string) (map[string]string, error) {
	return h.g.readSettings(h.r, path)
}

// Retention implements call.Host.
func (h hostView) Retention() (retention.Cluster, error) {
	return h.g.cfg.Backups.Retention(h.r.Context())
}

// RetentionOfPool implements call.Host.
func (h hostView) RetentionOfPool(pool string) (retention.Cluster, error) {
	return h.g.cfg.Backups.RetentionOfPool(h.r.Context(), pool)
}

// HasNoBackups implements call.Host.
func (h hostView) HasNoBackups(storage string, vmids []int) bool {
	return h.g.cfg.Backups.HasNoBackups(h.r.Context(), storage, vmids)
}

// BackupTimes implements call.Host.
func (h hostView) BackupTimes(storage string, vmids []int) (map[int][]time.Time, bool) {
	return h.g.cfg.Backups.BackupTimes(h.r.Context(), storage, vmids)
}

// RunningContainers implements call.Host. It reads as the service, because callers can migrate guests that they can't see.
func (h hostView) RunningContainers(node string, vmids []int) ([]op.Target, error) {
	return h.g.cfg.RunningContainers(h.r.Context(), node, vmids)
}

// MayReboot implements call.Host.
func (h hostView) MayReboot(guest op.Target) (bool, error) {
	return h.g.needsNoApproval(h.r.Context(), h.r, h.who, op.Intent{Class: op.GuestReboot, Target: guest})
}

// MayStop implements call.Host.
func (h hostView) MayStop(guest op.Target) (bool, error) {
	return h.g.needsNoApproval(h.r.Context(), h.r, h.who, op.Intent{Class: op.GuestStop, Target: guest})
}

// MayShutDown implements call.Host.
func (h hostView) MayShutDown(vmid int) (bool, error) {
	guest, found, err := h.g.cfg.FindGuest(h.r.Context(), vmid)
	if err != nil || !found {
		return false, err
	}
	in := op.Intent{Class: op.GuestShutdown, Target: guest, Params: op.Params{ForceStop: new(true)}}
	return h.g.needsNoApproval(h.r.Context(), h.r, h.who, in)
}

// BulkGuests implements call.Host. It reads as the service, because callers can stop guests that they can't see. admit has
// checked their rights.
func (h hostView) BulkGuests(listed []int) ([]op.Observed, error) {
	guests, err := h.g.cfg.BulkGuests(h.r.Context())
	if len(listed) > 0 {
		guests = slices.DeleteFunc(guests, func(g op.Observed) bool { return !slices.Contains(listed, g.VMID) })
	}
	return guests, err
}

// MakesGuest implements call.Host.
func (h hostView) MakesGuest(upid string) bool { return h.g.cfg.TaskWatcher.MakesUnusedGuest(upid) }
