package demo

import (
	"context"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func countDestroyed(sim *pvesim.Sim) int {
	return count(sim.Effects(), func(e cluster.Effect) bool { return e.Kind == cluster.GuestDestroyed })
}

// sceneAccount compares the whole ledger with the host's account while the service is stopped,
// and then restarts the service.
func sceneAccount() scene {
	var ops map[op.Nonce]op.Op
	var again answer
	return scene{
		title: "Comparing the ledger with the host, and a restart",
		story: "The service is stopped. Its ledger is read from disk and compared with what happened\n" +
			"on the host. Then the service restarts, and the writ of scene 1 is submitted again.",
		play: func(ctx context.Context, w *world) (err error) {
			if err := w.stopService(ctx); err != nil {
				return err
			}
			if ops, err = w.opsOnRecord(ctx); err != nil {
				return err
			}
			w.show.say("on disk: %d ops; on the host: %d machines destroyed", len(ops), countDestroyed(w.sim))
			w.explainOtherOps(ops)

			if err := w.startService(ctx); err != nil {
				return err
			}
			if again, err = w.deliver(ctx, w.kept.intent, w.kept.writ); err != nil {
				return err
			}
			w.show.answer("the writ of scene 1", again)
			w.row("the writ of scene 1, after a restart", decisionText(again), w.effectsText())
			return nil
		},
		claims: func(_ context.Context, w *world) ([]claim, error) {
			var succeeded, destroys, destroyed []string // UPIDs
			var tokens []string                         // of changes without a task
			unended, strangers := 0, 0
			for _, o := range ops {
				if o.Applied() {
					succeeded = append(succeeded, o.Running.UPID)
				} else if o.State == op.StateSucceeded {
					tokens = append(tokens, o.Launching.Credential)
				}
				if isDestroy(o) {
					destroys = append(destroys, o.Running.UPID)
				}
				if o.State.InFlight() {
					unended++
				}
			}

			for _, e := range w.sim.Effects() {
				if e.Kind == cluster.GuestDestroyed {
					destroyed = append(destroyed, e.UPID)
				}
				byRecordedTask := slices.Contains(succeeded, e.UPID)
				byRecordedToken := e.UPID == "" && slices.Contains(tokens, e.Auth)
				if !byRecordedTask && !byRecordedToken {
					strangers++
				}
			}

			slices.Sort(destroys)
			slices.Sort(destroyed)
			return []claim{
				claimEqual("the destroyed machines match the ledger's successful destroys, one to one",
					strings.Join(destroyed, ", "), strings.Join(destroys, ", ")),
				claimEqual("every change on the host came from a recorded op", strangers, 0).main(),
				claimEqual("every op has ended", unended, 0),
				claimEqual("after the restart, the writ returned already-applied", again.word(), "already-applied"),
				w.claimUntouched(),
			}, nil
		},
	}
}

func isDestroy(o op.Op) bool { return o.Applied() && o.Started.Class == op.GuestDestroy }

// explainOtherOps says why there are more ops than destroyed machines.
func (w *world) explainOtherOps(ops map[op.Nonce]op.Op) {
	var others, marks, stopped int
	for _, o := range ops {
		switch {
		case isDestroy(o):
		case o.Applied():
			others++
		case o.State == op.StateSucceeded:
			marks++
		default:
			stopped++
		}
	}

	w.show.say("%d other ops restored or wiped, and %d moved a machine into or out of the recycle bin", others, marks)
	w.show.say("%d more never reached the host, because people kept the machine or a check failed", stopped)
}
