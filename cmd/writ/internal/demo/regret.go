package demo

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// cleanerID is the API token of a tool that removes machines which seem unused.
const cleanerID = "cleaner@pve!nightly"

// A regret is what happened to a machine that a tool removed, and people kept.
type regret struct {
	tool                 controller
	before, inBin, after pvesim.Guest
	listed               []requests.RecycledGuest // before the keep
	retried              answer
	other                pvesim.Guest // which the tool has removed, too
}

// sceneRegret rescues a machine that a tool has removed without an approval, and lets the tool try again.
func sceneRegret() scene {
	const vmid = 201
	var r regret
	return scene{
		title: "A tool removes too much, and people undo it",
		story: "A cleanup tool has a standing order with undo: 14d, so its removals need no approval. One night\n" +
			"it removes VM 202, and by mistake VM 201 \"photos\". People keep VM 201, and the tool sees it again.",
		play: func(ctx context.Context, w *world) (err error) {
			if r.tool, err = addController(w.sim, cleanerID, w.service.GatewayURL, w.client, vmid); err != nil {
				return err
			}
			if err := r.removeBoth(ctx, w); err != nil {
				return err
			}
			return r.keepAndRetry(ctx, w)
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			first := r.listed[0]
			o, err := w.onRecord(ctx, op.Nonce(first.Nonce))
			if err != nil {
				return nil, err
			}
			left, err := w.recycled(ctx)
			if err != nil {
				return nil, err
			}
			var goes []int // without an approval
			for _, g := range left {
				if s := g.OrderStatus(); g.Standing != nil && !s.LacksApprovals() && s.Guest == bin.StateWaiting {
					goes = append(goes, g.Target.Guest.VMID)
				}
			}
			return []claim{
				claimEqual("after its removal, VM 201 was protected, and had 14 days to wait", fmt.Sprint(waitOf(first), r.inBin.Protection),
					fmt.Sprint(14*24*time.Hour, true)),
				claimEqual("after the keep, the removal of VM 201 can't run any more", o.State.String(), op.StateVoided.String()),
				claimEqual("VM 202 is still in the recycle bin, and needs no approval", fmt.Sprint(goes), fmt.Sprint([]int{r.other.VMID})),
				claimEqual("the standing order doesn't cover the kept machine: the retry was refused", r.retried.word(), "refused"),
				claimEqual("the host was never asked to destroy either machine", w.deleteRequests(vmid)+w.deleteRequests(r.other.VMID), 0),
				w.claimAlive("VM 201 still exists, with all its disks", r.before),
				claimEqual("after the retry, VM 201 has its old notes and autostart, and no protection", settingsOf(r.after),
					settingsOf(r.before)),
			}, nil
		},
	}
}

// removeBoth adds a standing order with undo, and lets the tool remove its machine and the next one.
func (r *regret) removeBoth(ctx context.Context, w *world) (err error) {
	if _, err := w.letDestroy(ctx, signedop.StandingOrder{
		Client: cleanerID, On: signedop.On{VMIDs: []string{"200-299"}}, Undo: "14d", Reason: "OPS-129: the cleanup runs unattended",
	}); err != nil {
		return err
	}
	w.show.say("bob and carol sign a standing order: the tool may remove VMs 200-299, with 14 days to undo it")
	second := r.tool
	second.vmid++
	if r.before, err = mustGuest(w, r.tool.vmid); err != nil {
		return err
	}
	if r.other, err = mustGuest(w, second.vmid); err != nil {
		return err
	}
	for _, c := range []controller{r.tool, second} {
		if err := c.removeAndAwait(ctx); err != nil {
			return err
		}
	}
	if r.listed, err = w.recycled(ctx); err != nil {
		return err
	}
	if len(r.listed) != 2 {
		return fmt.Errorf("the recycle bin has %d machines after two removals", len(r.listed))
	}
	w.show.say("the tool sees both removals succeed. The machines wait for %d days, switched off and protected",
		waitOf(r.listed[0])/(24*time.Hour))
	w.row("under a standing order: DELETE 201, 202", "in the recycle bin", w.effectsText())
	r.inBin, err = mustGuest(w, r.tool.vmid)
	return err
}

// keepAndRetry keeps the tool's machine, and lets the tool remove it again.
func (r *regret) keepAndRetry(ctx context.Context, w *world) error {
	vmid, before := r.tool.vmid, len(w.effects())
	var kept requested
	if status, err := w.call(ctx, http.MethodPost, fmt.Sprintf("/v1/bin/qemu/%d/keep", vmid),
		w.token, map[string]string{"reason": "we still need the photos"}, &kept); err != nil {
		return err
	} else if status != http.StatusOK {
		return fmt.Errorf("the machine was not kept: %s: %s", kept.Reason, kept.Detail)
	}
	w.show.say("in the morning, a colleague can't find the photos: writ keep --qemu %d", vmid)
	w.row("keep VM 201", "kept", w.effectsSince(before))
	before = len(w.effects())
	got, err := r.tool.remove(ctx)
	if err != nil {
		return err
	}
	r.retried = got.answer()
	w.show.answer("DELETE 201 again", r.retried)
	w.row("by the same tool: DELETE 201 again", r.retried.word(), w.effectsSince(before))
	r.after, err = mustGuest(w, vmid)
	return err
}

// recycled lists the recycle bin, the next machine to go first.
func (w *world) recycled(ctx context.Context) ([]requests.RecycledGuest, error) {
	var list requests.RecycledList
	_, err := w.call(ctx, http.MethodGet, "/v1/bin", w.token, nil, &list)
	return list.Guests, err
}

func waitOf(g requests.RecycledGuest) time.Duration {
	return g.OrderStatus().RunsAt.Sub(g.Since).Round(time.Hour)
}

// removeAndAwait removes the controller's machine, and waits for the task.
func (c controller) removeAndAwait(ctx context.Context) error {
	got, err := c.remove(ctx)
	if err == nil && got.code != http.StatusOK {
		err = errors.New(got.status)
	}
	if err != nil {
		return fmt.Errorf("the tool can't remove VM %d: %w", c.vmid, err)
	}
	return c.await(ctx, got)
}

// settingsOf returns what the recycle bin changes.
func settingsOf(g pvesim.Guest) string {
	return fmt.Sprintf("notes %q, start at boot: %t, protected: %t", g.Description, g.Config["onboot"] == "1", g.Protection)
}
