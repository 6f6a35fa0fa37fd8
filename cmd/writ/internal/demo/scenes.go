package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// allScenes returns new scenes in order. They keep state for their claims.
func allScenes() []scene {
	return []scene{
		sceneSigned(), sceneRedelivered(), sceneUnsigned(), sceneRefused(), sceneCrash(), sceneRetried(), sceneOtherClasses(),
		sceneUndone(), sceneReused(), // through the gateway
		sceneAccount(), sceneReaders(),
	}
}

func mustGuest(w *world, vmid int) (pvesim.Guest, error) {
	g, ok := w.sim.Guest(vmid)
	if !ok {
		return g, fmt.Errorf("the simulated cluster has no guest %d", vmid)
	}
	return g, nil
}

func sceneUnsigned() scene {
	var build pvesim.Guest
	var got answer
	return scene{
		title: "An unsigned writ",
		story: "A client with a valid API token asks to destroy VM 104 \"build-7\".",
		play: func(ctx context.Context, w *world) (err error) {
			if build, err = mustGuest(w, 104); err != nil {
				return err
			}
			got, err = w.deliver(ctx, op.Intent{
				Class: op.GuestDestroy, Target: op.Target{Node: build.Node, Guest: &op.Guest{Type: op.QEMU, VMID: 104}},
			}, nil)
			if err != nil {
				return err
			}

			w.show.answer("destroy VM 104", got)
			w.row("destroy VM 104, unsigned", decisionText(got), w.effectsText())
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			ops, err := w.opsOnRecord(ctx)
			if err != nil {
				return nil, err
			}
			maps.DeleteFunc(ops, func(_ op.Nonce, o op.Op) bool { return o.Started == nil || o.Started.Target.Guest.VMID != 104 })

			reasons, err := w.refusals(ctx)
			if err != nil {
				return nil, err
			}
			return []claim{
				claimEqual("it was refused as unsigned", decisionText(got), "refused: unsigned"),
				w.claimUntouched(),
				w.claimAlive("VM 104 is unchanged", build),
				claimEqual("the refusal is on record, and no op was started",
					fmt.Sprintf("%v, %d ops", reasons, len(ops)), "[unsigned], 0 ops").main(),
			}, nil
		},
	}
}

func sceneSigned() scene {
	var web pvesim.Guest
	var doc signedop.Document
	var got answer
	var atDoor <-chan []string

	return scene{
		title: "A signed writ, and its events",
		story: "alice wants VM 105 \"web-3\" destroyed. bob and carol sign that order, a writ. It names\n" +
			"exactly this machine with these disks, not whichever machine has number 105 by then.\n" +
			"Each step of the operation (op) is an event, and is on disk before the next begins.",
		play: func(ctx context.Context, w *world) (err error) {
			if web, err = mustGuest(w, 105); err != nil {
				return err
			}
			if doc, err = w.order(ctx, 105, "OPS-123: retire web-3"); err != nil {
				return err
			}
			writ, err := w.seal(doc, "bob", "carol")
			if err != nil {
				return err
			}
			w.kept.intent, w.kept.writ = doc.Intent(), writ

			following, stop := context.WithTimeout(ctx, 30*time.Second)
			defer stop() // also ends eventsOnArrival if there was no request
			if atDoor, err = w.eventsOnArrival(following, 105, doc.Nonce); err != nil {
				return err
			}

			shown := w.follow(following, doc.Nonce)
			if got, err = w.deliver(ctx, doc.Intent(), writ); err != nil {
				return err
			}
			if got.Status != http.StatusOK {
				stop() // there may be no end to wait for
				if err := <-shown; err != nil && !errors.Is(err, context.Canceled) {
					return fmt.Errorf("follow the ledger: %w", err)
				}
			} else if err := <-shown; err != nil {
				return fmt.Errorf("follow the ledger: %w", err)
			}

			w.show.answer("destroy VM 105, signed", got)
			w.row("destroy VM 105, signed by two", decisionText(got), w.effectsText())
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			o, err := w.onRecord(ctx, doc.Nonce)
			if err != nil {
				return nil, err
			}
			signers, err := w.signersOnRecord(o)
			if err != nil {
				return nil, err
			}

			door := <-atDoor
			return []claim{
				claimEqual("it succeeded", got.word(), "succeeded"),
				claimEqual("the call was recorded in the ledger before it reached the host", fmt.Sprint(door),
					fmt.Sprint([]string{op.TypeStarted, op.TypeLaunching})).main(),
				claimEqual("the host was asked to destroy VM 105 once", w.deleteRequests(105), 1).main(),
				claimEqual("that machine was destroyed exactly once", w.destroyed(web), 1),
				claimEqual("the ledger records the success, and its hash chain is intact", o.State.String(), op.StateSucceeded.String()),
				claimEqual("the ledger holds the writ, and its signatures are valid", signers, "bob and carol"),
				claimEqual("only the recorded task changed the machine", w.effectsByOthers(o, web), 0),
			}, nil
		},
	}
}

// eventsOnArrival holds the request to destroy a guest when it arrives at the host, and returns the events
// that the ledger has by then. The channel is closed if there was no request.
func (w *world) eventsOnArrival(ctx context.Context, vmid int, n op.Nonce) (<-chan []string, error) {
	stop, err := w.sim.Inject(cluster.Fault{
		Kind: cluster.FaultHold, Point: cluster.PointArrival, Method: http.MethodDelete, Path: fmt.Sprintf("/nodes/*/qemu/%d", vmid),
	})
	if err != nil {
		return nil, err
	}
	found := make(chan []string, 1)
	go func() {
		defer close(found)
		defer stop.Release()
		select {
		case <-stop.Reached():
			events, err := w.events(ctx, n)
			if err != nil {
				events = []string{err.Error()}
			}
			found <- events
		case <-ctx.Done():
		}
	}()
	return found, nil
}

// effectsByOthers counts the effects on a machine that the op's recorded task did not cause.
func (w *world) effectsByOthers(o op.Op, g pvesim.Guest) int {
	return count(w.sim.Effects(), func(e cluster.Effect) bool {
		return e.Instance == g.Instance && (o.Running == nil || e.UPID != o.Running.UPID)
	})
}

// deliveries is how often sceneRedelivered submits its writ concurrently.
const deliveries = 50

func sceneRedelivered() scene {
	var cache pvesim.Guest
	var doc signedop.Document
	var done int
	var later answer

	return scene{
		title: "One writ, submitted 50 times at once, and again later",
		story: "A runaway retry loop sends the signed writ for VM 106 \"cache-2\" over 50 connections.",
		play: func(ctx context.Context, w *world) (err error) {
			if cache, err = mustGuest(w, 106); err != nil {
				return err
			}
			if doc, err = w.order(ctx, 106, "OPS-124: retire cache-2"); err != nil {
				return err
			}
			writ, err := w.seal(doc, "bob", "carol")
			if err != nil {
				return err
			}

			answers, err := w.deliverAtOnce(ctx, deliveries, doc.Intent(), writ)
			if err != nil {
				return err
			}
			failed := slices.DeleteFunc(answers, func(a answer) bool { return a.Status == http.StatusOK })
			done = deliveries - len(failed)
			w.show.say("%d submissions at once: %d got the result of the same single destroy, and %d did not", deliveries, done, len(failed))
			if len(failed) > 0 {
				w.show.answer("the first that did not", failed[0])
			}

			if later, err = w.deliver(ctx, doc.Intent(), writ); err != nil {
				return err
			}
			w.show.answer("the same writ later", later)
			w.row(fmt.Sprintf("destroy VM 106, sent %d+1 times", deliveries),
				fmt.Sprintf("%d of %d report success", done, deliveries), w.effectsText())
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			events, err := w.events(ctx, doc.Nonce)
			if err != nil {
				return nil, err
			}
			return []claim{
				claimEqual("every submission reported success", done, deliveries),
				claimEqual("the later submission returned already-applied", later.word(), "already-applied"),
				claimEqual("the host was asked to destroy VM 106 once", w.deleteRequests(106), 1).main(),
				claimEqual("that machine was destroyed exactly once", w.destroyed(cache), 1),
				claimEqual("the ledger holds one attempt, with one start and one end", fmt.Sprint(events),
					fmt.Sprint([]string{op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded})),
			}, nil
		},
	}
}

// deliverAtOnce submits a writ n times concurrently.
func (w *world) deliverAtOnce(ctx context.Context, n int, intent op.Intent, writ []byte) ([]answer, error) {
	answers, errs := make([]answer, n), make([]error, n)
	var all sync.WaitGroup
	now := make(chan struct{})
	for i := range n {
		all.Go(func() {
			<-now
			answers[i], errs[i] = w.deliver(ctx, intent, writ)
		})
	}
	close(now)
	all.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return answers, nil
}

// decisionText describes an answer in the final table.
func decisionText(a answer) string {
	switch {
	case a.Outcome != "":
		return a.Outcome
	case a.Status == http.StatusForbidden:
		return "refused: " + a.Reason
	}
	return "not done: " + a.Reason
}
