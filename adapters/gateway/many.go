package gateway

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
)

// A call for many guests becomes one order per guest, because people approve each of them. The client follows them as one
// task. The ids of the orders' own tasks show that they belong together, so nothing else is recorded.

// The types of such tasks, which the host's page shows as a bulk shutdown and as pruning.
const (
	sharedType = "stopall"
	pruneType  = "prunebackups"
)

// coversMany reports whether a task is the shared one, and not that of one of its orders.
func coversMany(u UPID) bool { return u.Type == sharedType || u.Type == pruneType }

// guestsAtOnce is how many guests of one call are read in parallel.
const guestsAtOnce = 8

// orderMany makes the same order for each guest of a call. The host gets the call for the guests that need no approval.
func (g *Gateway) orderMany(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) {
	who, ok := g.identify(w, r, c)
	if !ok {
		return
	}
	by := g.callerWithSharedTask(r, c, who)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), orderTime)
	defer cancel()
	var err error
	if v.Many, err = g.withoutGaps(ctx, v.Many); err != nil {
		refuseCaller(w, c, err)
		return
	}
	upids, reasons := make([]string, len(v.Many)), make([]string, len(v.Many))
	passing, unread := make([]int, len(v.Many)), make([]string, len(v.Many))
	slots := make(chan struct{}, guestsAtOnce)
	var all sync.WaitGroup
	for i, vmid := range v.Many {
		all.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			switch upid, err := g.orderOne(ctx, r, who, by, v, vmid); {
			case err != nil:
				reasons[i] = fmt.Sprintf("guest %d: %v", vmid, err)
				if _, failed := errors.AsType[*orders.UnavailableError](err); failed {
					unread[i] = reasons[i]
				}
			case upid == "":
				passing[i] = vmid
			default:
				upids[i] = upid
			}
		})
	}
	all.Wait()
	none := func(s string) bool { return s == "" }
	upids, reasons = slices.DeleteFunc(upids, none), slices.DeleteFunc(reasons, none)
	if more := len(reasons) - shortList; more > 0 {
		reasons = append(reasons[:shortList], fmt.Sprintf("and %d more", more))
	}
	passing = slices.DeleteFunc(passing, func(vmid int) bool { return vmid == 0 })
	if len(reasons) > 0 && len(passing)+len(upids) > 0 {
		noteRefusal(w, http.StatusBadRequest, strings.Join(reasons, "; "))
	}
	unread = slices.DeleteFunc(unread, none)
	switch {
	case len(passing) > 0 && len(upids) == 0 && len(unread) == 0:
		g.passSome(w, r, c, passing)
		return
	case len(passing) > 0:
		// The client follows the task that waits for approval. The host's own task is in the list next to it.
		if a := g.passSome(&discardedResponse{header: make(http.Header)}, r, c, passing); taskOf(a) == "" {
			why := fmt.Sprintf("Proxmox VE returned no task for the guests %v, which need no approval: "+
				"check whether they are running. The other guests wait for approval",
				passing)
			ReplyError(w, c.Format, http.StatusBadRequest, why, map[string]string{"vms": why})
			return
		}
	case len(upids) == 0:
		why := strings.Join(reasons, "; ")
		ReplyError(w, c.Format, http.StatusBadRequest, why, map[string]string{"vms": why})
		return
	}
	if len(unread) > 0 { // a task would end with OK, although these guests are still running
		why := fmt.Sprintf("the shutdown was partly accepted, so some guests are shutting down or wait for approval. "+
			"%d of %d guests can't be checked: %s", len(unread), len(v.Many), unread[0])
		ReplyError(w, c.Format, http.StatusInternalServerError, why, nil)
		return
	}
	ReplyData(w, c.Format, g.sharedUPID(ctx, who.Client, upids))
}

// shortList is how many guests a refusal names. Up to this length, a list is checked guest by guest.
const shortList = 20

// withoutGaps drops the numbers without a guest from a long list, such as a range, with one read. The host ignores them, too.
// A short list keeps them, so that the answer names them. For the same reason, a list without any guest keeps its first number.
func (g *Gateway) withoutGaps(ctx context.Context, vmids []int) ([]int, error) {
	if len(vmids) <= shortList {
		return vmids, nil
	}
	exists, err := g.cfg.VMIDs(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(vmids, func(vmid int) bool { return exists[vmid] }) {
		return vmids[:1], nil
	}
	return slices.DeleteFunc(vmids, func(vmid int) bool { return !exists[vmid] }), nil
}

// callerWithSharedTask returns the caller of orders that share a new task.
func (g *Gateway) callerWithSharedTask(r *http.Request, c call.Call, who Caller) orders.Caller {
	var id [4]byte
	_, _ = rand.Read(id[:]) // it never fails
	by := g.callerFor(r, who)
	by.Shared = &orders.SharedTask{ID: binary.BigEndian.Uint32(id[:]), At: g.cfg.Now()}
	by.OnRefusal = g.refusalRecorder(r, c, who, http.StatusBadRequest)
	return by
}

// sharedUPID returns the task by which a client follows the tasks of its orders.
func (g *Gateway) sharedUPID(ctx context.Context, name string, upids []string) string {
	upid := upids[0]     // an earlier order's, if all guests are already waiting for approval
	var newest time.Time // an earlier call's task doesn't cover the other guests
	for _, one := range upids {
		if u, err := ParseUPID(one); err == nil && u.Shared() && !u.Start.Before(newest) {
			if s, err := g.ordersSharing(ctx, name, u); err == nil {
				upid, newest = s.upid(), u.Start
			}
		}
	}
	return upid
}

// orderOne makes the order for one guest. It returns no task if the guest needs no approval.
func (g *Gateway) orderOne(
	ctx context.Context, r *http.Request, who Caller, by orders.Caller, v call.Verdict, vmid int,
) (upid string, _ error) {
	if err := g.cfg.Callers.MayOnGuest(ctx, r, vmid, "VM.PowerMgmt"); err != nil {
		return "", err
	}
	at, found, err := g.cfg.FindGuest(ctx, vmid)
	switch {
	case err != nil:
		return "", &orders.UnavailableError{Why: err.Error()}
	case !found, v.Intent.Target.Node != "" && at.Node != v.Intent.Target.Node:
		return "", errors.New("it is not there")
	}
	in := v.Intent.Clone()
	in.Target = at
	if passes, err := g.needsNoApproval(ctx, r, who, in); passes || err != nil {
		return "", err
	}
	// The guest's own time overrides the call's, even if it is longer (pve-manager API2/Nodes.pm#stopall).
	seen, err := g.cfg.PeekGuest(ctx, at)
	switch own := seen.Config.ShutdownTimeout; {
	case err != nil:
		return "", &orders.UnavailableError{Why: err.Error()}
	case !seen.Found:
		return "", errors.New("it is not there")
	case own != nil:
		in.Params.Timeout = new(max(*own, 1))
	}
	t, err := g.cfg.Orders.Order(ctx, by, in)
	if err != nil {
		return "", err
	}
	return t.Order.UPID, nil
}

// sharedOrders holds the orders of one call, oldest first.
type sharedOrders []orders.Task

// ordersSharing returns the orders that share a task. u is the id of that task, or of one order's own.
func (g *Gateway) ordersSharing(ctx context.Context, name string, u UPID) (sharedOrders, error) {
	s, err := g.cfg.Orders.TasksWith(ctx, name, func(upid string) bool {
		one, err := ParseUPID(upid)
		return err == nil && one.PID == u.PID && one.Start.Equal(u.Start)
	})
	if err == nil && len(s) == 0 {
		err = orders.ErrNoTask
	}
	return s, err
}

// upid returns the id of the shared task.
func (s sharedOrders) upid() string {
	u, err := ParseUPID(s[0].Order.UPID)
	if err != nil {
		return s[0].Order.UPID
	}
	u.Type = sharedType
	u.ID = ""
	u.PStart = 0
	if t := s[0].Order.Intent.Target; t.Volume != "" {
		u.Type, u.ID = pruneType, t.Storage()
	}
	return u.String()
}

// task returns the state of the shared task.
func (s sharedOrders) task() orders.Task {
	t := orders.Task{Order: &client.Order{Ordered: client.Ordered{UPID: s.upid()}}, Phase: orders.Ended, Exit: orders.OK}
	waiting, failed := 0, 0
	for _, one := range s {
		switch {
		case one.Phase != orders.Ended:
			t.Phase, t.Exit = orders.Running, ""
		case one.Exit != orders.OK:
			failed++
		}
		if one.Waits != "" {
			waiting++
			if waiting == 1 {
				t.Waits = one.Waits
			}
		}
		if one.EndAt.After(t.EndAt) {
			t.EndAt = one.EndAt
		}
	}
	if waiting > 1 {
		t.Waits += fmt.Sprintf(" and %d more", waiting-1)
	}
	if t.Phase == orders.Ended && failed > 0 {
		t.Exit = fmt.Sprintf("%d of %d guests were not shut down", failed, len(s))
		if s[0].Order.Intent.Target.Volume != "" {
			t.Exit = fmt.Sprintf("%d of %d backups were not deleted", failed, len(s))
		}
	}
	return t
}

// log returns the log of the shared task. It only grows, like that of a single order.
func (s sharedOrders) log(waitsOf func(t orders.Task) []string) (log []string) {
	guest := func(t orders.Task, text string) string {
		if backup := t.Order.Intent.Target.Volume; backup != "" {
			return fmt.Sprintf("backup %s: %s", backup, text)
		}
		return fmt.Sprintf("guest %d: %s", t.Order.Intent.Target.Guest.VMID, text)
	}
	for _, t := range s {
		for _, line := range waitsOf(t) {
			log = append(log, guest(t, line))
		}
	}
	ended := slices.DeleteFunc(slices.Clone(s), func(t orders.Task) bool { return t.Phase != orders.Ended })
	slices.SortStableFunc(ended, func(a, b orders.Task) int { return a.EndAt.Compare(b.EndAt) })
	for _, t := range ended {
		log = append(log, guest(t, t.Exit))
	}
	if t := s.task(); t.Phase == orders.Ended {
		log = append(log, orders.LastLine(t.Exit))
	}
	return log
}
