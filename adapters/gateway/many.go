package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client/orders"
)

// A call for many guests becomes one order per guest, because people approve each of them. The client follows them as
// one task: see sharedtask.go.

// guestsAtOnce is how many guests of one call are read in parallel.
const guestsAtOnce = 8

// shortList is how many guests a refusal names. Up to this length, a list is checked guest by guest.
const shortList = 20

var errGuestNotThere = errors.New("it is not there")

// orderMany makes the same order for each guest of a call. The host gets the call for the guests that need no approval.
func (g *Gateway) orderMany(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) {
	who, ok := g.identify(w, r, c)
	if !ok {
		return
	}
	by := g.callerWithSharedTask(r, c, who)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), orderTime)
	defer cancel()

	vmids, err := g.withoutGaps(ctx, v.Many)
	if err != nil {
		refuseCaller(w, c, err)
		return
	}

	outcomes := orderEach(vmids, func(vmid int) (string, error) { return g.orderOne(ctx, r, who, by, v, vmid) })
	g.answerMany(ctx, w, r, c, who, outcomes)
}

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

// orderEach calls order for each guest, in parallel. A guest's error doesn't stop the others.
func orderEach(vmids []int, order func(vmid int) (upid string, err error)) guestOutcomes {
	outcomes := make(guestOutcomes, len(vmids))
	var group errgroup.Group
	group.SetLimit(guestsAtOnce)

	for i, vmid := range vmids {
		group.Go(func() error {
			upid, err := order(vmid)
			outcomes[i] = guestOutcome{vmid: vmid, upid: upid, err: err}
			return nil
		})
	}

	_ = group.Wait() // the errors are in the outcomes
	return outcomes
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
		return "", errGuestNotThere
	}

	in := v.Intent.Clone()
	in.Target = at
	if passes, err := g.needsNoApproval(ctx, r, who, in); passes || err != nil {
		return "", err
	}

	// The guest's own timeout overrides the call's, even if it is longer (pve-manager API2/Nodes.pm#stopall).
	seen, err := g.cfg.PeekGuest(ctx, at)
	switch own := seen.Config.ShutdownTimeout; {
	case err != nil:
		return "", &orders.UnavailableError{Why: err.Error()}
	case !seen.Found:
		return "", errGuestNotThere
	case own != nil:
		in.Params.Timeout = new(max(*own, 1))
	}

	t, err := g.cfg.Orders.Order(ctx, by, in)
	if err != nil {
		return "", err
	}
	return t.Order.UPID, nil
}

// answerMany forwards the call for the guests that need no approval, and answers the client.
func (g *Gateway) answerMany(
	ctx context.Context, w http.ResponseWriter, r *http.Request, c call.Call, who Caller, outcomes guestOutcomes,
) {
	upids := outcomes.upids()
	passing := outcomes.passing()
	failed := outcomes.failed()
	unread := outcomes.unread()

	// A bad reason has stopped every new order, so the other guests must not be shut down alone.
	if i := slices.IndexFunc(failed, func(o guestOutcome) bool { return isBadReason(o.err) }); i >= 0 {
		ReplyError(w, c.Format, http.StatusBadRequest, failed[i].err.Error(), nil)
		return
	}
	if len(failed) == len(outcomes) {
		refuseGuestList(w, c, failed.reasons())
		return
	}
	if len(failed) > 0 {
		noteRefusal(w, http.StatusBadRequest, failed.reasons())
	}

	// If no guest is waiting or unread, the client gets the host's own answer.
	if len(upids) == 0 && len(unread) == 0 {
		g.passSome(w, r, c, passing)
		return
	}

	if len(passing) > 0 {
		// The client follows the task that waits for approval. The host's own task is in the list next to it.
		hostAnswer := g.passSome(&discardedResponse{header: make(http.Header)}, r, c, passing)
		if taskOf(hostAnswer) == "" {
			why := fmt.Sprintf("Proxmox VE returned no task for the guests %v, which need no approval: "+
				"check whether they are running. The other guests wait for approval",
				passing)
			refuseGuestList(w, c, why)
			return
		}
	}

	if len(unread) > 0 { // a task would end with OK, although these guests are still running
		why := fmt.Sprintf("the shutdown was partly accepted, so some guests are shutting down or wait for approval. "+
			"%d of %d guests can't be checked: %s", len(unread), len(outcomes), unread[0].reason())
		ReplyError(w, c.Format, http.StatusInternalServerError, why, nil)
		return
	}
	ReplyData(w, c.Format, g.sharedUPID(ctx, who.Client, upids))
}

// refuseGuestList answers with an error in the call's list of guests.
func refuseGuestList(w http.ResponseWriter, c call.Call, why string) {
	ReplyError(w, c.Format, http.StatusBadRequest, why, map[string]string{"vms": why})
}

// A guestOutcome is the result of orderOne. A guest with neither a task nor an error needs no approval.
type guestOutcome struct {
	vmid int
	upid string
	err  error
}

func (o guestOutcome) reason() string { return fmt.Sprintf("guest %d: %v", o.vmid, o.err) }

// guestOutcomes are in the order of the call's guests.
type guestOutcomes []guestOutcome

// upids returns the tasks of the guests that have an order.
func (all guestOutcomes) upids() (upids []string) {
	for _, o := range all {
		if o.err == nil && o.upid != "" {
			upids = append(upids, o.upid)
		}
	}
	return upids
}

// passing returns the guests that need no approval.
func (all guestOutcomes) passing() (vmids []int) {
	for _, o := range all {
		if o.err == nil && o.upid == "" {
			vmids = append(vmids, o.vmid)
		}
	}
	return vmids
}

// failed returns the guests that were refused or couldn't be checked.
func (all guestOutcomes) failed() (failed guestOutcomes) {
	for _, o := range all {
		if o.err != nil {
			failed = append(failed, o)
		}
	}
	return failed
}

// unread returns the guests that couldn't be checked.
func (all guestOutcomes) unread() (unread guestOutcomes) {
	for _, o := range all {
		if _, unavailable := errors.AsType[*orders.UnavailableError](o.err); unavailable {
			unread = append(unread, o)
		}
	}
	return unread
}

// reasons describes failed guests. It names the first few, and counts the rest.
func (all guestOutcomes) reasons() string {
	var reasons []string
	for _, o := range all[:min(len(all), shortList)] {
		reasons = append(reasons, o.reason())
	}
	if more := len(all) - shortList; more > 0 {
		reasons = append(reasons, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(reasons, "; ")
}
