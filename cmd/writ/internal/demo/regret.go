package demo

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// cleanerID is the API token of a tool that removes machines which seem unused.
const cleanerID = "cleaner@pve!nightly"

// A regret is what happened to a machine that a tool removed, and people kept.
type regret struct {
	tool                 controller
	before, inBin, after pvesim.Guest
	asked                requested
	retried              answer
	wait                 time.Duration
	other                pvesim.Guest // which the same standing order covers
}

// sceneRegret keeps a machine whose destruction was already approved, and lets the tool that removed it try again.
func sceneRegret() scene {
	const vmid = 201
	var r regret
	return scene{
		title: "Remove, keep, and the tool tries again",
		story: "A cleanup tool removes VM 201 \"photos\" through the gateway, and bob and carol approve. The policy\n" +
			"says undo: 14d for it, so it goes into the recycle bin first. It is kept, and the tool sees it again.",
		play: func(ctx context.Context, w *world) (err error) {
			if r.tool, err = addController(w.sim, cleanerID, w.service.GatewayURL, w.client, vmid); err != nil {
				return err
			}
			if err := r.removeAndKeep(ctx, w); err != nil {
				return err
			}
			return r.retry(ctx, w)
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			o, err := w.onRecord(ctx, r.asked.Nonce)
			if err != nil {
				return nil, err
			}
			return []claim{
				claimEqual("after both approvals it was still there, for 14 days, and protected", fmt.Sprint(r.wait, r.inBin.Protection),
					fmt.Sprint(14*24*time.Hour, true)),
				claimEqual("the approved order can't run any more", o.State.String(), op.StateVoided.String()),
				claimEqual("the standing order works: it destroyed VM 202 at once", w.destroyed(r.other), 1),
				claimEqual("it doesn't cover the kept machine: the retry was refused", r.retried.word(), "refused"),
				claimEqual("the host was never asked to destroy VM 201", w.deleteRequests(vmid), 0),
				w.claimAlive("the machine is there, with all its disks", r.before),
				claimEqual("after the retry, it has its old notes and autostart, and no protection", settingsOf(r.after),
					settingsOf(r.before)),
			}, nil
		},
	}
}

func (r *regret) removeAndKeep(ctx context.Context, w *world) (err error) {
	vmid := r.tool.vmid
	if r.before, err = mustGuest(w, vmid); err != nil {
		return err
	}
	if err := r.tool.removeAndAwait(ctx); err != nil {
		return err
	}
	if r.asked, err = w.waitingRequest(ctx); err != nil {
		return err
	}
	for _, name := range []string{"bob", "carol"} {
		if _, err := w.approve(ctx, w.token, r.asked, name); err != nil {
			return err
		}
	}
	var bin struct {
		Guests []struct {
			Since       time.Time `json:"since"`
			DestroyedAt time.Time `json:"destroyed_at"`
		} `json:"guests"`
	}
	if _, err := w.call(ctx, http.MethodGet, "/v1/bin", w.token, nil, &bin); err != nil {
		return err
	}
	if len(bin.Guests) == 1 {
		r.wait = bin.Guests[0].DestroyedAt.Sub(bin.Guests[0].Since).Round(time.Hour)
	}
	if r.inBin, err = mustGuest(w, vmid); err != nil {
		return err
	}
	w.show.say("both approve. It waits for %d days now, switched off and protected", r.wait/(24*time.Hour))
	var kept requested
	if status, err := w.call(ctx, http.MethodPost, fmt.Sprintf("/v1/bin/qemu/%d/keep", vmid),
		w.token, map[string]string{"reason": "the photos were missed"}, &kept); err != nil {
		return err
	} else if status != http.StatusOK {
		return fmt.Errorf("the machine was not kept: %s: %s", kept.Reason, kept.Detail)
	}
	w.show.say("a colleague misses the photos: writ keep --qemu %d", vmid)
	w.row("remove VM 201, and keep it after all", "approved, then kept", w.effectsText())
	return nil
}

// retry adds a standing order for the tool, and lets the tool remove the kept machine and another one.
func (r *regret) retry(ctx context.Context, w *world) (err error) {
	if _, err := w.letDestroy(ctx, signedop.StandingOrder{
		Client: cleanerID, On: signedop.On{VMIDs: []string{"200-299"}}, Reason: "OPS-129: the cleanup runs unattended",
	}); err != nil {
		return err
	}
	w.show.say("bob and carol sign a standing order: the tool may destroy VMs 200-299 at once")
	second := r.tool
	second.vmid++
	if r.other, err = mustGuest(w, second.vmid); err != nil {
		return err
	}
	before := len(w.effects())
	if err := second.removeAndAwait(ctx); err != nil {
		return err
	}
	w.row("under a standing order: DELETE 202", "accepted", w.effectsSince(before))
	before = len(w.effects())
	got, err := r.tool.remove(ctx)
	if err != nil {
		return err
	}
	r.retried = got.answer()
	w.show.answer("DELETE 201 again", r.retried)
	w.row("under the same order: DELETE 201 again", r.retried.word(), w.effectsSince(before))
	r.after, err = mustGuest(w, r.tool.vmid)
	return err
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
