package demo

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// sceneRetried makes a destroy's task fail, and submits its writ again.
func sceneRetried() scene {
	const vmid = 109
	var guest pvesim.Guest
	var doc signedop.Document
	return scene{
		title: "A failed task, and its retry",
		story: "The task that destroys VM 109 \"batch-4\" fails. writ checks at once, and finds the\n" +
			"machine unchanged. That proves that the attempt had no effect, so the writ may run again.",
		play: func(ctx context.Context, w *world) (err error) {
			if guest, err = mustGuest(w, vmid); err != nil {
				return err
			}
			if doc, err = w.order(ctx, vmid, "OPS-129: retire batch-4"); err != nil {
				return err
			}
			writ, err := w.seal(doc, "bob", "carol")
			if err != nil {
				return err
			}
			if _, err := w.sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: vmid, Text: "storage 'local-lvm' is not online"}); err != nil {
				return err
			}

			for _, what := range []string{"destroy VM 109", "the same writ again"} {
				got, err := w.deliver(ctx, doc.Intent(), writ)
				if err != nil {
					return err
				}
				w.show.answer(what, got)
				w.row(what, decisionText(got), w.effectsText())
			}
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			events, err := w.events(ctx, doc.Nonce)
			if err != nil {
				return nil, err
			}

			want := []string{
				op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeFailed,
				op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded,
			}
			return []claim{
				claimEqual("one stream holds both attempts, which end with OpFailed and OpSucceeded", fmt.Sprint(events), fmt.Sprint(want)).main(),
				claimEqual("that machine was destroyed exactly once", w.destroyed(guest), 1).main(),
			}, nil
		},
	}
}
