package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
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
		return g.spareSelf(w, r, c, v)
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
	default:
		return g.spareSelf(w, r, c, v)
	}
	return v, false
}

// spareSelf turns a verdict into a refusal if the call would pause or suspend a guest that writ runs in: nobody could resume it through
// the gateway. Only callers with a right to such a call learn which guest that is. It returns false if it has answered.
func (g *Gateway) spareSelf(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) (call.Verdict, bool) {
	if !slices.Contains(g.cfg.Self, v.Suspends) {
		return v, true
	}

	const isSelf = "%d is the guest that writ itself runs in: "
	if v.Kind == call.Refused { // admit has checked the rights to the bulk action
		v.Why = fmt.Sprintf(isSelf+"deselect it", v.Suspends)
		return v, true
	}

	maySuspend := needOnGuest(v.Suspends, "VM.PowerMgmt")
	if strings.Contains(v.Row.Path, "/agent") {
		maySuspend = needOnGuest(v.Suspends, "VM.PowerMgmt", "VM.GuestAgent.FileSystemMgmt", "VM.GuestAgent.Unrestricted", "VM.Monitor")
	}
	if err := g.cfg.Callers.meets(r.Context(), r, maySuspend); err != nil {
		refuseCaller(w, c, err)
		return v, false
	}
	return call.Verdict{Row: v.Row, Kind: call.Refused, Why: fmt.Sprintf(isSelf+"do it by hand, with writ stopped", v.Suspends)}, true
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

// HAConfig implements call.Host.
func (h hostView) HAConfig(section string) (map[string]retention.Settings, error) {
	return h.g.cfg.HAConfig(h.r.Context(), section)
}

// Recycled implements call.Host.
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
