package orders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// A guest in the recycle bin keeps its VMID. If its tool creates another guest with it, the host answers "already exists". Some
// programs treat that as success, and would use the old guest as the new one.

// CheckVMID must be called before a client creates a guest. It returns a *RefusedError if a guest that the client has removed
// still has the VMID. For a tool, it also requests that guest's early destroy, and the refusal has the link. Other errors are an
// *UnavailableError.
func (d *Desk) CheckVMID(ctx context.Context, by Caller, vmid int) error {
	g, err := d.loadGuest(ctx, vmid)
	if err != nil || !g.Removed() {
		return err
	}

	if g.State == bin.StateDestroying {
		brief, cancel := context.WithTimeout(ctx, cmp.Or(d.cfg.Patience, soon))
		defer cancel()
		d.cfg.Engine.Wait(brief, g.Request)
	}

	seen, err := d.cfg.Host.ReadGuest(ctx, g.Order.Target)
	if err != nil {
		return unavailable("the guest that has the number can't be read: %v; nothing was done", err)
	}
	if !isStillInBin(g, seen) {
		// Record that it has left. Otherwise the gateway would hide the next guest with this VMID from the client.
		refreshErr := d.cfg.Requests.Refresh(ctx, vmid)
		if g, err = d.loadGuest(ctx, vmid); err != nil || !g.Removed() {
			return err
		}
		if refreshErr != nil && g.RemovedBy == by.Client {
			return unavailable("number %d was in the recycle bin, and writ can't check whether it is free: %v", vmid, refreshErr)
		}
	}

	if g.RemovedBy != by.Client {
		return nil // the host says that the number is taken
	}

	r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: by.Client, ReadsAll: true}, g.Request)
	if err != nil {
		return unavailable("number %d is in the recycle bin, and its state can't be read: %v", vmid, err).AdviseRetry()
	} else if r.Wait == nil {
		return unavailable("number %d is in the recycle bin, and its request has just changed; try again", vmid)
	}

	reusable, err := d.cfg.Host.MayReuseVMID(ctx, vmid)
	if err != nil {
		return unavailable("number %d is in the recycle bin, and the datacenter's options can't be read: %v", vmid, err)
	}

	var advice string
	switch {
	case !reusable: // destroying the guest early would be of no use
		advice = "Take another number: the datacenter's option next-id forbids this one for a new guest"
	case g.State == bin.StateDestroying, g.Order.AtOnce && g.State != bin.StateStranded, !seen.Found:
		advice = "Try again once it is gone"
	case by.Page:
		advice = "Take another number, or have it destroyed: writ bin ls"
	default:
		if advice, err = d.askToDestroyNow(ctx, by, g, seen); err != nil {
			return err
		}
	}

	// A replace under a fixed number is often an accident, which this error catches. So it offers the way back first.
	if g.State != bin.StateDestroying && seen.Found {
		advice = fmt.Sprintf("If you still need it, keep it: writ keep %d. If not, %s", vmid, strings.ToLower(advice[:1])+advice[1:])
	}
	if clones := d.removedClones(ctx, by, r.Plan); clones != "" {
		advice += ". It first waits for its removed clones, which are in the recycle bin, too. To request their destroy now: " + clones
	}

	// Some tools show only the beginning of an error, so the link comes before the state.
	return refused("number %d isn't free: %s is in the recycle bin. %s. The guest is %s", vmid, g.Name(), advice, stateOf(r, by))
}

// mostClones limits the clones that a refusal names.
const mostClones = 5

// removedClones returns the commands that destroy a template's linked clones in the recycle bin; empty if it has none. The tool that has
// removed them can't see them.
func (d *Desk) removedClones(ctx context.Context, by Caller, template op.Plan) string {
	if !template.Obstacles.Has(op.FieldClones) { // on LVM-thin, a clone needs no template
		return ""
	}
	recycled, _ := d.cfg.Service.Recycled(ctx) // without it, the refusal only lacks this hint

	var commands []string
	for _, item := range template.Remains {
		vmid := op.Target{Volume: item.Name}.Owner()
		g := recycled[vmid]
		if item.Kind != op.PlanClone || g == nil || !g.Removed() {
			continue
		}

		_, isClone := bin.SizesOf(g.Order.Disks)[item.Name] // another guest may have the number by now
		mayKnow := g.RemovedBy == by.Client || !by.isLimited()
		if command := fmt.Sprint("writ bin destroy ", vmid); isClone && mayKnow && !slices.Contains(commands, command) {
			commands = append(commands, command)
		}
	}

	if more := len(commands) - mostClones; more > 0 {
		commands = append(commands[:mostClones], fmt.Sprintf("and so on for %d more (writ bin ls)", more))
	}
	return strings.Join(commands, "; ")
}

// askToDestroyNow asks people once, however often the client repeats its call. It returns what the client's owner can do.
func (d *Desk) askToDestroyNow(ctx context.Context, by Caller, g bin.Guest, seen op.Observed) (string, error) {
	t, err := d.findOrRecordDestroy(ctx, by, g, seen)
	if err != nil {
		return "", unavailable("the call can't be put on record: %v; nothing was done", err)
	}

	switch o := t.Order; {
	case t.untried:
		origin := request.FromTool
		if by.Page {
			origin = request.FromOther // the person was creating a guest, and hasn't clicked Remove
		}

		_, err = d.cfg.Requests.Make(ctx, request.Caller{Name: by.Client, HostUser: by.user(), Tool: true}, request.Spec{
			Intent: o.Intent, Nonce: o.Nonce, AtOnce: true, Origin: request.Origin{Kind: origin},
			Reason: fmt.Sprintf("%s removed this guest on %s, and needs its number for a new one", by.Client, text.Minute(g.MarkedAt)),
			Means: func(now op.Observed) string {
				if now.Digest != seen.Digest { // it may have been kept
					return fmt.Sprintf("guest %d has changed while writ was checking it: try again", seen.VMID)
				}
				return ""
			},
		})
		if err != nil { // the client gets no task, so the order must end here
			_ = d.recordRefusal(ctx, o, err.Error()) // otherwise it times out
		}

		switch no, ok := errors.AsType[*request.RefusedError](err); {
		case ok && no.Reason == string(gate.OutOfScope): // its lines for the policy wouldn't survive in a tool's error
			return fmt.Sprintf("Take another number, because no role may destroy it at once "+
				"(writ bin destroy %d shows how to allow that)", seen.VMID), nil
		case ok:
			return fmt.Sprintf("People can't be asked to destroy it at once: %v", no), nil
		case err != nil:
			return "", unavailable("number %d is in the recycle bin, and people can't be asked to free it: %v", seen.VMID, err)
		}
	case t.Phase == Ended:
		return "Take another number. The request to destroy it at once has ended: " + t.Exit, nil
	}

	return "Try again once people have approved to destroy it at once: " + d.whereToApprove(t.Order.Nonce), nil
}

// findOrRecordDestroy returns the client's order to destroy a guest in the recycle bin at once. It records a new one unless the last one
// is still open, or people have just refused it.
func (d *Desk) findOrRecordDestroy(ctx context.Context, by Caller, g bin.Guest, seen op.Observed) (t Task, err error) {
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: seen.Node, Guest: g.Order.Target.Guest}}
	err = d.cfg.Book.Record(ctx, by.Client, func(h *client.History) (client.Event, error) {
		now, all := d.cfg.Clock.Now(), h.OrdersOn(in.Target)
		if i := slices.IndexFunc(all, func(o *client.Order) bool { return o.Intent.Class == op.GuestDestroy }); i >= 0 {
			last := all[i]
			in.Params = last.Intent.Params // such as purge
			// The guest is hidden from the client, so only this function can have recorded an order since its removal.
			if last.At.After(g.MarkedAt) && last.Intent.Target.Equal(in.Target) {
				if t = d.task(ctx, last); t.untried || t.Phase != Ended || now.Before(t.Until) {
					return nil, nil //nolint:nilnil // it joins this one
				}
			}
		}
		n := op.NonceOf(d.cfg.Service.Random())
		made := &client.Ordered{Nonce: n, Intent: in, Guest: new(client.GuestOf(seen)), UPID: d.cfg.Service.UPID(by, in, now, taskSuffix(n))}
		t = Task{Order: &client.Order{Ordered: *made}, Phase: Preparing, untried: true}
		return made, nil
	})
	return t, err
}
