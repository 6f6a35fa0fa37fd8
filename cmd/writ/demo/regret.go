package demo

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// sceneRegret keeps a machine whose destruction was already approved.
func sceneRegret() scene {
	const vmid = 201
	var before, inBin, after pvesim.Guest
	var asked requested
	var wait time.Duration
	return scene{
		title: "Destroy, regret, keep",
		story: "The right machine, the wrong decision: alice asks to destroy VM 201 \"photos\", and bob and\n" +
			"carol approve. The policy says undo: 14d for it, so it goes into the recycle bin first.",
		play: func(ctx context.Context, w *world) (err error) {
			if before, err = mustGuest(w, vmid); err != nil {
				return err
			}
			asked, err = w.request(ctx, w.scriptToken, "", map[string]any{
				"intent": op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}, "reason": "OPS-128: nobody looks at them",
			})
			if err != nil || asked.Nonce == "" {
				return fmt.Errorf("the request failed: %s %s: %w", asked.Reason, asked.Detail, err)
			}
			for _, name := range []string{"bob", "carol"} {
				if _, err := w.approve(ctx, w.token, asked, name); err != nil {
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
				wait = bin.Guests[0].DestroyedAt.Sub(bin.Guests[0].Since).Round(time.Hour)
			}
			if inBin, err = mustGuest(w, vmid); err != nil {
				return err
			}
			w.show.say("both approve. It waits for %d days now, switched off and protected", wait/(24*time.Hour))
			if _, err := w.request(ctx, w.scriptToken, "/"+string(asked.Nonce)+"/withdraw", map[string]string{"reason": "the photos were missed"}); err != nil {
				return err
			}
			w.show.say("a colleague misses the photos: writ keep --qemu %d", vmid)
			if after, err = mustGuest(w, vmid); err != nil {
				return err
			}
			w.row("destroy VM 201, and keep it after all", "approved, then kept", w.effectsText())
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			o, err := w.onRecord(ctx, asked.Nonce)
			if err != nil {
				return nil, err
			}
			return []claim{
				claimEqual("after both approvals it was still there, for 14 days, and protected", fmt.Sprint(wait, inBin.Protection), fmt.Sprint(14*24*time.Hour, true)),
				claimEqual("the host was never asked to destroy it", w.deleteRequests(vmid), 0),
				w.claimAlive("the machine is there, with all its disks", before),
				claimEqual("it has its notes and its autostart back", settingsOf(after), settingsOf(before)),
				claimEqual("the approved order can't run any more", o.State.String(), op.StateVoided.String()),
			}, nil
		},
	}
}

// settingsOf returns what the recycle bin changes.
func settingsOf(g pvesim.Guest) string {
	return fmt.Sprintf("notes %q, start at boot: %t, protected: %t", g.Description, g.Config["onboot"] == "1", g.Protection)
}
