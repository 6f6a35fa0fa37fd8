package demo

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// photosVMID is the machine that people remove and keep.
const photosVMID = 201

// A removal is what happened to a machine that people removed, and then kept.
type removal struct {
	before, inBin pvesim.Guest
	asked         requested
	selfApproval  requested
	approved      []requests.Order // the status after each approval
}

// sceneUndone has a person click Remove on Proxmox VE's own page. Two others approve, and the machine is kept after all.
func sceneUndone() scene {
	var r removal
	return scene{
		title: "Click Remove, approve on the phone, undo for two weeks",
		story: "alice has opened Proxmox VE's own page through writ's gateway, and removes VM 201 \"photos\".\n" +
			"Two colleagues approve. Then they notice that they still need the photos.",
		play: func(ctx context.Context, w *world) error {
			if err := r.click(ctx, w); err != nil {
				return err
			}
			if err := r.approve(ctx, w); err != nil {
				return err
			}
			return r.keep(ctx, w)
		},
		claims: r.claims,
	}
}

func (r *removal) click(ctx context.Context, w *world) (err error) {
	if r.before, err = mustGuest(w, photosVMID); err != nil {
		return err
	}
	p, err := w.openPage(ctx, "alice")
	if err != nil {
		return err
	}
	var upid string
	path := fmt.Sprintf("/nodes/%s/qemu/%d?purge=0&destroy-unreferenced-disks=0", r.before.Node, photosVMID)
	if err := p.call(ctx, http.MethodDelete, path, "", &upid); err != nil {
		return err
	}
	if r.asked, err = w.waitingRequest(ctx); err != nil {
		return err
	}
	if _, err := w.awaitBin(ctx, r.asked.Nonce); err != nil {
		return err
	}
	w.show.say("alice clicks Remove. The machine moves into the recycle bin, with all its disks")
	r.inBin, err = mustGuest(w, photosVMID)
	return err
}

func (r *removal) approve(ctx context.Context, w *world) (err error) {
	w.show.say("bob and carol read: %s", r.asked.Reason)
	if r.selfApproval, err = w.approve(ctx, w.token, r.asked, "alice"); err != nil {
		return err
	}
	for _, name := range []string{"bob", "carol"} {
		if _, err := w.approve(ctx, w.token, r.asked, name); err != nil {
			return err
		}
		status, err := w.awaitBin(ctx, r.asked.Nonce)
		if err != nil {
			return err
		}
		r.approved = append(r.approved, status)
	}
	w.show.say("both approve: here with SSH keys, on a phone with a passkey")
	w.row("remove VM 201, approved by two", "in the recycle bin", w.effectsText())
	return nil
}

func (r *removal) keep(ctx context.Context, w *world) error {
	before := len(w.effects())
	var kept requested
	path := fmt.Sprintf("/v1/bin/qemu/%d/keep", photosVMID)
	status, err := w.call(ctx, http.MethodPost, path, w.token, map[string]string{"reason": "we still need the photos"}, &kept)
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		return fmt.Errorf("the machine was not kept: %s: %s", kept.Reason, kept.Detail)
	}
	w.show.say("one command undoes the removal: writ keep photos")
	w.row("keep VM 201 after all", "kept", w.effectsSince(before))
	return nil
}

func (r *removal) claims(ctx context.Context, w *world) ([]claim, error) {
	o, err := w.onRecord(ctx, r.asked.Nonce)
	if err != nil {
		return nil, err
	}
	after, _ := w.sim.Guest(photosVMID) // claimAlive reports a missing machine
	byOne, byTwo := r.approved[0], r.approved[1]
	wait := byTwo.RunsAt.Sub(byTwo.RecycledAt).Round(time.Hour)
	return []claim{
		claimEqual("in the recycle bin, the machine was protected", r.inBin.Protection, true),
		claimEqual("alice can't approve her own click", r.selfApproval.Reason, "self-approval").main(),
		claimEqual("one approval was not enough", byOne.WillRun, false),
		claimEqual("with two approvals, the destroy was due in 14 days", fmt.Sprint(byTwo.WillRun, wait), fmt.Sprint(true, 14*24*time.Hour)),
		claimEqual("after the keep, the approved destroy can never run", o.State.String(), op.StateVoided.String()).main(),
		claimEqual("the host was never asked to destroy VM 201", w.deleteRequests(photosVMID), 0),
		w.claimAlive("VM 201 still exists, with all its disks", r.before).main(),
		claimEqual("its notes, autostart and protection are as before", settingsOf(after), settingsOf(r.before)),
	}, nil
}

// awaitBin waits until a request's guest is in the recycle bin, and returns the request's status.
func (w *world) awaitBin(ctx context.Context, n op.Nonce) (requests.Order, error) {
	for {
		var status requests.Order
		_, err := w.call(ctx, http.MethodGet, "/v1/orders/"+string(n), w.token, nil, &status)
		if err != nil || status.Guest == bin.StateWaiting {
			return status, err
		}
		if err := (clock.System{}).Wait(ctx, 20*time.Millisecond); err != nil {
			return status, fmt.Errorf("the machine didn't reach the recycle bin: %w", err)
		}
	}
}

// settingsOf returns what the recycle bin changes.
func settingsOf(g pvesim.Guest) string {
	return fmt.Sprintf("notes %q, start at boot: %t, protected: %t", g.Description, g.Config["onboot"] == "1", g.Protection)
}
