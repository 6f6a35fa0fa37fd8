package gateway

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/host"
)

// A client follows all orders of one call as one shared task. The ids of the orders' own tasks show that they belong
// together, so nothing else is recorded.

// The types of shared tasks, which the host's page shows as a bulk shutdown and as pruning.
const (
	sharedType = "stopall"
	pruneType  = "prunebackups"
)

// coversMany reports whether a task is the shared one, and not that of one of its orders.
func coversMany(u UPID) bool { return u.Type == sharedType || u.Type == pruneType }

// callerWithSharedTask returns the caller of orders that share a new task.
func (g *Gateway) callerWithSharedTask(r *http.Request, c call.Call, who Caller) orders.Caller {
	var id [4]byte
	_, _ = rand.Read(id[:]) // it never fails

	by := g.callerFor(r, who)
	by.Shared = &orders.SharedTask{ID: binary.BigEndian.Uint32(id[:]), At: g.cfg.Now()}
	by.OnRefusal = g.refusalRecorder(r, c, who, http.StatusBadRequest)
	return by
}

// sharedUPID returns the task by which a client follows the tasks of its orders. It reads no order's progress, because the client is
// waiting for its answer.
func (g *Gateway) sharedUPID(ctx context.Context, name string, upids []string) string {
	var newest UPID // an earlier call's task doesn't cover the other guests
	for _, one := range upids {
		if u, err := ParseUPID(one); err == nil && u.Shared() && !u.Start.Before(newest.Start) {
			newest = u
		}
	}

	upid := upids[0] // an earlier order's, if all guests are already waiting for approval
	if !newest.Shared() {
		return upid
	}

	// After an error, the client can still follow that one order.
	_ = g.cfg.Book.Read(ctx, name, func(h *client.History) {
		for _, o := range h.Newest(math.MaxInt) {
			if newest.sharesWith(o.UPID) {
				upid = sharedUPIDOf(o) // the last one is the oldest
			}
		}
	})
	return upid
}

// sharesWith reports whether the task of an order belongs to the same call as u.
func (u UPID) sharesWith(upid string) bool {
	one, err := ParseUPID(upid)
	return err == nil && one.PID == u.PID && one.Start.Equal(u.Start)
}

// sharedOrders holds the orders of one call, oldest first.
type sharedOrders []orders.Task

// ordersSharing returns the orders that share a task. u is the id of that task, or of one order's own.
func (g *Gateway) ordersSharing(ctx context.Context, name string, u UPID) (sharedOrders, error) {
	s, err := g.cfg.Orders.TasksWith(ctx, name, u.sharesWith)
	if err == nil && len(s) == 0 {
		err = orders.ErrNoTask
	}
	return s, err
}

// upid returns the id of the shared task.
func (s sharedOrders) upid() string { return sharedUPIDOf(s[0].Order) }

// sharedUPIDOf returns the id of the shared task whose oldest order is o.
func sharedUPIDOf(o *client.Order) string {
	u, err := ParseUPID(o.UPID)
	if err != nil {
		return o.UPID
	}

	u.Type = sharedType
	u.ID = ""
	u.PStart = 0
	if t := o.Intent.Target; t.Volume != "" {
		u.Type = pruneType
		u.ID = t.Storage()
	}
	return u.String()
}

// task returns the state of the shared task.
func (s sharedOrders) task() orders.Task {
	t := orders.Task{
		Order: &client.Order{Ordered: client.Ordered{UPID: s.upid()}},
		Phase: orders.Running,
		Waits: s.waits(),
		EndAt: s.lastEnd(),
	}
	if s.allEnded() {
		t.Phase = orders.Ended
		t.Exit = s.exit()
	}
	return t
}

func (s sharedOrders) allEnded() bool { return !slices.ContainsFunc(s, isUnfinished) }

func isUnfinished(t orders.Task) bool { return t.Phase != orders.Ended }

// waits returns what the first waiting order is waiting for, and counts the others. It is empty if none is waiting.
func (s sharedOrders) waits() string {
	var waits []string
	for _, t := range s {
		if t.Waits != "" {
			waits = append(waits, t.Waits)
		}
	}

	switch len(waits) {
	case 0:
		return ""
	case 1:
		return waits[0]
	}
	return fmt.Sprintf("%s and %d more", waits[0], len(waits)-1)
}

// lastEnd returns the latest time at which an order has ended.
func (s sharedOrders) lastEnd() time.Time {
	var last time.Time
	for _, t := range s {
		if t.EndAt.After(last) {
			last = t.EndAt
		}
	}
	return last
}

// exit returns the exit status of the shared task. All orders must have ended.
func (s sharedOrders) exit() string {
	failed := 0
	for _, t := range s {
		if !host.Succeeded(t.Exit) {
			failed++
		}
	}

	switch {
	case failed == 0:
		return orders.OK
	case s[0].Order.Intent.Target.Volume != "":
		return fmt.Sprintf("%d of %d backups were not deleted", failed, len(s))
	}
	return fmt.Sprintf("%d of %d guests were not shut down", failed, len(s))
}

// log returns the log of the shared task. It only grows, like that of a single order. An order's first line depends on whether people are
// asked, so the log stays empty for the moment that writ needs to find that out.
func (s sharedOrders) log(now time.Time, waitsOf func(t orders.Task) []string) (log []string) {
	ended := slices.DeleteFunc(slices.Clone(s), isUnfinished)
	isBeingJudged := func(t orders.Task) bool { return t.Phase == orders.Preparing && !t.IsSlow(now) }
	if len(ended) == 0 && slices.ContainsFunc(s, isBeingJudged) {
		return nil
	}

	for _, t := range s {
		for _, line := range waitsOf(t) {
			log = append(log, withTargetName(t, line))
		}
	}

	slices.SortStableFunc(ended, func(a, b orders.Task) int { return a.EndAt.Compare(b.EndAt) })
	for _, t := range ended {
		log = append(log, withTargetName(t, t.Exit))
	}

	if s.allEnded() {
		log = append(log, orders.LastLine(s.exit()))
	}
	return log
}

// withTargetName puts an order's guest or backup in front of a line of the shared log.
func withTargetName(t orders.Task, text string) string {
	if backup := t.Order.Intent.Target.Volume; backup != "" {
		return fmt.Sprintf("backup %s: %s", backup, text)
	}
	return fmt.Sprintf("guest %d: %s", t.Order.Intent.Target.Guest.VMID, text)
}
