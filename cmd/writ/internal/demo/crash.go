package demo

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// sceneCrash kills a service process while the host is working on its request.
func sceneCrash() scene {
	var build pvesim.Guest
	var doc signedop.Document
	var atKill []string
	var again answer

	return scene{
		title: "Killed in the middle",
		story: "The service now runs as a separate process. The host has accepted the call, but its reply\n" +
			"hasn't arrived yet. At this moment the service is killed, without warning.",
		play: func(ctx context.Context, w *world) (err error) {
			if build, err = mustGuest(w, 104); err != nil {
				return err
			}
			if doc, err = w.order(ctx, 104, "OPS-127: retire build-7"); err != nil {
				return err
			}
			writ, err := w.seal(doc, "alice", "carol", "bob")
			if err != nil {
				return err
			}

			if err := w.stopService(ctx); err != nil {
				return err
			}
			if err := w.killDuringLaunch(ctx, doc, writ); err != nil {
				return err
			}
			if atKill, err = w.events(ctx, doc.Nonce); err != nil {
				return err
			}

			if err := w.startService(ctx); err != nil {
				return err
			}
			w.show.say("the service restarts. It doesn't repeat the call, but asks the host what happened")
			following, stop := context.WithTimeout(ctx, 30*time.Second)
			defer stop()
			if err := <-w.follow(following, doc.Nonce); err != nil {
				return fmt.Errorf("follow the ledger: %w", err)
			}

			if again, err = w.deliver(ctx, doc.Intent(), writ); err != nil {
				return err
			}
			w.show.answer("the writ again", again)
			w.row("destroy VM 104, service killed", decisionText(again), w.effectsText())
			return nil
		},
		claims: func(ctx context.Context, w *world) ([]claim, error) {
			o, err := w.onRecord(ctx, doc.Nonce)
			if err != nil {
				return nil, err
			}
			adopted := o.Running != nil && o.Running.Adopted
			return []claim{
				claimEqual("when the service was killed, the op's last event was OpLaunching", fmt.Sprint(atKill),
					fmt.Sprint([]string{op.TypeStarted, op.TypeLaunching})),
				claimEqual("the host was asked to destroy VM 104 once", w.deleteRequests(104), 1).main(),
				claimEqual("that machine was destroyed exactly once", w.destroyed(build), 1),
				claimEqual("after the restart, the service found the host's task and followed it", adopted, true),
				claimEqual("the op succeeded, and its hash chain is intact", o.State.String(), op.StateSucceeded.String()),
				claimEqual("only the recorded task changed the machine", w.effectsByOthers(o, build), 0),
				claimEqual("submitting the writ again returned already-applied", again.word(), "already-applied"),
			}, nil
		},
	}
}

// killDuringLaunch submits a writ to a service process, and kills that before it gets the host's response.
func (w *world) killDuringLaunch(ctx context.Context, doc signedop.Document, writ []byte) error {
	stop, err := w.sim.Inject(cluster.Fault{
		Kind:   cluster.FaultHold,
		Point:  cluster.PointReply,
		Method: http.MethodDelete,
		Path:   fmt.Sprintf("/nodes/*/qemu/%d", doc.Target.Guest.VMID),
	})
	if err != nil {
		return err
	}
	defer stop.Release()

	service, err := w.startProcess(ctx)
	if err != nil {
		return err
	}
	defer service.kill()
	w.base = service.url
	w.subscriber.connect(ctx, w.base, w.token)

	calling, hangUp := context.WithCancel(ctx)
	defer hangUp()
	ended := make(chan error, 1)
	go func() {
		_, err := w.deliver(calling, doc.Intent(), writ)
		ended <- err
	}()
	select {
	case <-stop.Reached():
	case err := <-ended:
		return fmt.Errorf("the order ended before the host had begun: %w", err)
	case <-ctx.Done():
		return ctx.Err()
	}

	w.subscriber.await(ctx, delivery{doc.Nonce.Stream(), 1, op.TypeLaunching}) // so the kill cuts off the subscriber mid-op
	service.kill()
	_ = <-ended // the caller gets no response
	w.show.say("the service is killed, and the caller gets no answer")
	return nil
}

// startProcess starts writ serve, and returns when it answers.
func (w *world) startProcess(ctx context.Context) (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	address := w.path("address")
	if err := os.Remove(address); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	var log strings.Builder
	cmd := exec.CommandContext(ctx, self, //nolint:gosec // this program, with files of the demo's own
		"serve", "--config", w.path("writ.yaml"), "--address-file", address)
	cmd.Args[0] = "writ"
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	p := &process{cmd: cmd, ended: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // it was killed
		close(p.ended)
	}()

	look := time.NewTicker(20 * time.Millisecond)
	defer look.Stop()
	for {
		if url, err := os.ReadFile(address); err == nil { //nolint:gosec // of the demo's own folder
			p.url = strings.TrimSpace(string(url))
			return p, nil
		}
		select {
		case <-look.C:
		case <-p.ended:
			return nil, fmt.Errorf("the service did not start: %s", log.String())
		case <-ctx.Done():
			p.kill()
			return nil, ctx.Err()
		}
	}
}

// A process is a writ serve process.
type process struct {
	cmd   *exec.Cmd
	url   string
	ended chan struct{}
}

// kill sends SIGKILL and waits.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may be gone already
	<-p.ended
}
