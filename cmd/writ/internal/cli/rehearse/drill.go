package rehearse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// A drill is one run of the command.
type drill struct {
	*console.Console

	flags       flags
	stepTimeout time.Duration
	service     *apiclient.Client
	policy      policy
	record      *record
	host        host

	guests []*guest
	notes  []string // for the report

	output sync.Mutex
}

// play takes all guests through one step before the next, so that one approval covers all of them.
//
// The order matters. A keep bars earlier requests, so the rollback is requested after it. A guest in the recycle bin is held,
// and a rollback would keep it, so the guest only returns there afterwards.
func (d *drill) play(ctx context.Context) error {
	d.withdrawEarlierRequests(ctx)
	d.runStep(ctx, stepMake, "Making the test guests.", d.makeGuest)
	d.runStep(ctx, stepBin, "Putting them into the recycle bin. This needs no approval.", d.putInBin)
	d.runStep(ctx, stepKeep, "Keeping them.", d.keep)
	d.runStep(ctx, stepSnapshot, "Taking snapshots.", d.snapshot)
	d.runStep(ctx, stepBackup, "Making the backup.", d.backUp)

	d.runStep(ctx, stepRollback, "Requesting the rollbacks.", d.requestRollback)
	d.runStep(ctx, stepRestore, "Requesting the restore.", d.requestRestore)
	d.runStep(ctx, stepRetention, "Filling a retention, and requesting one more backup.", d.requestFullBackup)
	d.awaitApprovals(ctx, stepRollback, stepRestore, stepRetention)
	d.runStep(ctx, stepRollback, "Waiting for the rollbacks.", d.checkRollback)
	d.runStep(ctx, stepRestore, "Waiting for the restore.", d.checkRestore)
	d.runStep(ctx, stepRetention, "Waiting for the backup.", d.checkFullBackup)

	d.runStep(ctx, stepDestroy, "Requesting the removal of the test guests.", d.requestDestroy)
	d.runStep(ctx, stepDelete, "Requesting the deletion of the backups.", d.requestDeletion)
	d.awaitApprovals(ctx, stepDelete, stepDestroy)
	d.runStep(ctx, stepDestroy, "Waiting for the destroys.", d.checkDestroy)
	d.runStep(ctx, stepDelete, "Waiting for the deletion.", d.checkOrRepeatDeletion)

	d.awaitApprovals(ctx, stepDelete) // only if it was repeated
	d.runStep(ctx, stepDelete, "Waiting for the deletion.", d.checkDeletion)

	if ctx.Err() != nil {
		return ctx.Err()
	}
	return d.tidyUp()
}

// concurrency limits the calls that compete for the host's locks.
const concurrency = 4

// runStep calls do for each guest that takes part in a step. The step has passed for a guest unless do returns an error, or
// leaves a request pending.
func (d *drill) runStep(ctx context.Context, s step, progress string, do func(context.Context, *guest) error) {
	var all errgroup.Group
	all.SetLimit(concurrency)

	var announce sync.Once
	for _, g := range d.guests {
		if ctx.Err() != nil || !g.takesPart(s) {
			continue
		}
		announce.Do(func() { d.say("%s", progress) })
		all.Go(func() error {
			limited, cancel := context.WithTimeout(ctx, 2*d.stepTimeout) // some steps wait twice
			defer cancel()
			err := do(limited, g)
			if ctx.Err() == nil {
				d.judge(g, s, err)
			}
			return nil
		})
	}
	_ = all.Wait()
}

// takesPart reports whether a step is to be done for a guest. If not, it records why.
func (g *guest) takesPart(s step) bool {
	_, settled := g.results[s]
	removes := s == stepDestroy || s == stepDelete
	if settled || !slices.Contains(g.steps(), s) || (g.earlier && !removes) {
		return false
	}
	why, skips := g.allowed.skips[s]
	switch {
	case s == stepDestroy && g.exists, s == stepDelete && g.mayHaveBackup(): // they are removed whatever has happened before
		return true
	case skips:
	case g.hasFailed():
		why = "an earlier step has failed"
	case s == stepRollback && g.results[stepSnapshot].Result != passed:
		why = "there is no snapshot"
	default:
		return true
	}
	g.settle(s, verdict{Result: skipped, Why: why})
	return false
}

func (g *guest) hasFailed() bool {
	for _, v := range g.results {
		if v.Result == failed {
			return true
		}
	}
	return false
}

// judge records the result of a step. Details go to standard error, because they can hold names and addresses.
func (d *drill) judge(g *guest, s step, err error) {
	if err == nil {
		if g.pending[s] == nil {
			g.settle(s, verdict{Result: passed})
		}
		return
	}
	delete(g.pending, s)
	v, ok := errors.AsType[*verdict](err)
	switch {
	case ok:
	case errors.Is(err, errGone):
		v = failure(errGone.Error(), "")
	default:
		v = failure("a call to the host has failed", err.Error())
	}
	g.settle(s, *v)
	if v.Result == failed || v.detail != "" {
		d.paragraph(fmt.Sprintf("%s on %s: %s %s: %s", g, g.Storage, s, v.Result, console.Plain(v.Error())))
	}
}

func (d *drill) makeGuest(ctx context.Context, g *guest) error {
	notMade := d.host.create(ctx, g)
	_, err := d.host.look(ctx, g) // also after an error, to remove a guest that was made all the same
	if notMade != nil {
		return failure("the host didn't make the guest", notMade.Error())
	}
	if err != nil {
		return err
	}
	return d.checkDisk(ctx, g)
}

func (d *drill) checkDisk(ctx context.Context, g *guest) error {
	there, err := d.host.hasDisk(ctx, g)
	if err == nil && !there {
		return failure("the storage doesn't list the guest's disk", "")
	}
	return err
}

func (d *drill) putInBin(ctx context.Context, g *guest) error {
	if err := d.requestBin(ctx, g); err != nil {
		return err
	}
	config, err := d.host.look(ctx, g)
	switch {
	case err != nil:
		return err
	case !config.Seen.Protection:
		return failure("the guest in the recycle bin isn't protected on the host", "")
	case config.Seen.InBin == "":
		return failure("the guest's notes don't say that it is in the recycle bin", "")
	}
	return d.checkDisk(ctx, g)
}

func (d *drill) keep(ctx context.Context, g *guest) error {
	if err := d.requestKeep(ctx, g); err != nil {
		return err
	}
	config, err := d.host.look(ctx, g)
	switch {
	case err != nil:
		return err
	case config.Seen.Protection:
		return failure("the kept guest is still protected on the host", "")
	case strings.TrimSpace(config.Option("description")) != guestNotes:
		return failure("the kept guest didn't get its notes back", "")
	}
	return d.checkDisk(ctx, g)
}

func (d *drill) snapshot(ctx context.Context, g *guest) error {
	able, err := d.host.canSnapshot(ctx, g)
	if err != nil {
		return err
	}
	if !able {
		return skip("the storage has no snapshots for this type of guest", "")
	}
	if err := d.host.runTask(ctx, g, d.Now(), "/snapshot", url.Values{"snapname": {snapshotName}}); err != nil {
		return err
	}
	there, err := d.host.hasSnapshot(ctx, g)
	if err == nil && !there {
		return failure("the host doesn't list the snapshot", "")
	}
	return err
}

// makeChangeToUndo changes a guest, so that a rollback or restore has a visible effect.
func (d *drill) makeChangeToUndo(ctx context.Context, g *guest, s step) error {
	answer := d.host.changeMemory(ctx, g) // for a container, the host can report an error after it has saved the change
	config, err := d.host.look(ctx, g)
	if err != nil {
		return err
	}
	if config.Option("memory") != memoryAfterwards {
		return cmp.Or[error](answer, failure("the host didn't save the change that the "+string(s)+" is to undo", ""))
	}

	return nil
}

func (d *drill) requestRollback(ctx context.Context, g *guest) error {
	if err := d.makeChangeToUndo(ctx, g, stepRollback); err != nil {
		return err
	}

	// The rollback of a running guest needs more rights. A machine without a system is harmless to start.
	if g.Guest.Type == op.QEMU {
		if err := d.host.runTask(ctx, g, d.Now(), "/status/start", nil); err != nil {
			g.notStarted = true
			d.paragraph(fmt.Sprintf("%s can't be started, so it is rolled back while stopped: %s", g, console.Plain(err.Error())))
		}
	}

	return d.requestApproval(ctx, g, stepRollback, client.Request{
		Intent: op.Intent{Class: op.SnapshotRollback, Params: op.Params{Snapshot: snapshotName}}, Reason: reasonRollback,
	})
}

func (d *drill) checkRollback(ctx context.Context, g *guest) error {
	return d.checkUndone(ctx, g, stepRollback, "snapshot")
}

// checkUndone checks that a step has returned a guest to the state of its source, which is a snapshot or a backup.
func (d *drill) checkUndone(ctx context.Context, g *guest, s step, source string) error {
	if err := d.awaitOps(ctx, g, s); err != nil {
		return err
	}
	config, err := d.host.look(ctx, g)
	switch {
	case err != nil:
		return err
	case config.Option("memory") != memoryInSnapshot:
		return failure("the guest's configuration on the host is not that of the "+source, "")
	case config.Seen.Lock != "":
		return failure("the guest is still locked", "")
	}
	return d.checkDisk(ctx, g)
}

// requestDestroy puts a guest into the recycle bin, if the policy has one, and requests that it is destroyed now.
func (d *drill) requestDestroy(ctx context.Context, g *guest) error {
	// While a guest is being destroyed from the recycle bin, it is unprotected like a kept one, so its backup can't be deleted.
	why, skips := g.allowed.skips[stepDestroy]
	usesBin := g.allowed.hasBin && (skips || g.Backups == "")

	config, err := d.host.look(ctx, g)
	if err == nil {
		err = d.host.stop(ctx, g, d.Now())
	}
	if err == nil && usesBin && config.Seen.InBin == "" {
		err = d.putInBin(ctx, g)
	}
	if err == nil && skips {
		return skip(why, "")
	}
	if err == nil {
		err = d.requestApproval(ctx, g, stepDestroy, client.Request{
			Intent: op.Intent{Class: op.GuestDestroy},
			Reason: reasonDestroy,
			AtOnce: true,
		})
	}
	if err != nil && g.earlier && d.checkGone(ctx, g) == nil {
		return nil // people had approved its destroy before the earlier run ended
	}
	return err
}

func (d *drill) checkDestroy(ctx context.Context, g *guest) error {
	notDone := d.awaitOps(ctx, g, stepDestroy)
	err := d.checkGone(ctx, g) // also after a failure, to know what remains
	if notDone != nil {
		return notDone
	}
	return err
}

func (d *drill) checkGone(ctx context.Context, g *guest) error {
	switch _, err := d.host.look(ctx, g); {
	case err == nil:
		return failure("the guest is still on the host", "")
	case !errors.Is(err, errGone):
		return err
	}
	g.gone = true
	left, err := d.host.hasDisk(ctx, g)
	if err != nil || !left {
		return err
	}
	// The next guest with the number gets a disk of the same name.
	next, _, err := d.host.Reader.DescribeGuest(ctx, g.Guest.VMID)
	if err != nil || next.Seen.Found {
		return err
	}
	return failure("the guest is gone, but the storage still lists its disk", deletionAdvice(g))
}

// deletionAdvice names the volumes of a destroyed test guest, and the command that deletes each.
func deletionAdvice(g *guest) string {
	return fmt.Sprintf("%s. The task's log says why. Remove that cause, then run on node %s: pvesm free %s",
		strings.Join(g.volumes, ", "), g.Node, strings.Join(g.volumes, "; pvesm free "))
}

// tidyUp forgets the guests that are gone, and names those that remain.
func (d *drill) tidyUp() error {
	for _, g := range d.guests {
		d.nameRemainingBackup(g)

		switch {
		case g.gone:
			if err := d.record.forget(g.entry); err != nil {
				return err
			}
		case g.exists && g.inBin != "":
			d.paragraph(fmt.Sprintf("%s remains. The next rehearsal tries to remove it. "+
				"To let it go after its days in the recycle bin: writ approve %.8s", g, string(g.inBin)))
		case g.exists:
			d.say("%s remains. The next rehearsal tries to remove it.", g)
		}
	}
	d.say("")
	return nil
}

// The pause between two polls doubles from the first to the longest.
const (
	firstPause   = 50 * time.Millisecond
	longestPause = time.Second
)

// poll calls done until it returns true, the time is up, or ctx ends. It returns the last result.
func (d *drill) poll(ctx context.Context, limit time.Duration, done func() bool) bool {
	deadline := d.Now().Add(limit)
	for pause := firstPause; !done(); pause = min(2*pause, longestPause) {
		if d.Now().After(deadline) || (clock.System{}).Wait(ctx, pause) != nil {
			return false
		}
	}
	return true
}

// say prints progress to standard error.
func (d *drill) say(format string, args ...any) {
	d.output.Lock()
	defer d.output.Unlock()
	fmt.Fprintf(console.SafeWriter{W: d.Err}, format+"\n", args...)
}

// paragraph is like say, but wraps a text that may need several lines.
func (d *drill) paragraph(text string) {
	d.output.Lock()
	defer d.output.Unlock()
	console.Paragraph(console.SafeWriter{W: d.Err}, text)
}
