package orders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/retention"
)

// A host-call is an order like any other until people have approved it. Then its client repeats the call, which runs the op.

// Calls is what a desk needs for host-calls.
type Calls interface {
	// FrontNode returns the node that answers calls about the whole cluster.
	FrontNode(ctx context.Context) (string, error)
	// HeldOn returns a guest's disks and backups on a storage.
	HeldOn(ctx context.Context, guest op.Target, storage string) ([]op.VolumeSeen, error)
	// Retention reads what decides which backups the host prunes.
	Retention(ctx context.Context) (retention.Cluster, error)
	// ReadOnce returns a context under which the host is asked each question once.
	ReadOnce(ctx context.Context) context.Context
	// ReadDisk reads a guest, with the volume under a key of its configuration and that volume's other users.
	ReadDisk(ctx context.Context, guest op.Target, key string) (op.Observed, error)
}

// A WaitsError says that people haven't approved a host-call yet, and where they can.
type WaitsError struct {
	Order op.Nonce
	Link  string
}

func (e *WaitsError) Error() string {
	return "waits for approval: " + e.Link + " . Nothing was changed yet: once it is approved, do exactly the same again"
}

// SubmitCall asks people to approve a host-call, or submits its op if they have. It returns the op's nonce for [Desk.AwaitCall].
// The error is a *WaitsError, or as that of Order.
func (d *Desk) SubmitCall(ctx context.Context, by Caller, in op.Intent, as host.Caller) (op.Nonce, error) {
	if in.Target.Node == "" {
		var err error
		if in.Target.Node, err = d.cfg.Host.FrontNode(ctx); err != nil {
			return "", unavailable("%v; nothing was done", err)
		}
	}

	if err := in.Check(); err != nil {
		return "", refused("%v", err)
	}
	if err := d.checkBinUntouched(ctx, in); err != nil {
		return "", by.visibleError(in, err)
	}

	t, err := d.Order(ctx, by, in)
	if err == nil {
		err = d.awaitPrepared(ctx, t.Order.Nonce)
	}
	if err == nil {
		t, err = d.Task(ctx, by.Client, t.Order.UPID)
	}
	if t.namesOthers && by.isLimited() {
		t = t.WithoutOthers()
	}

	switch {
	case err != nil:
		return "", err
	case t.Phase == Preparing:
		return "", unavailable("nothing was done yet, and writ asks people as soon as it can. The call is %s", cmp.Or(t.Waits, "delayed"))
	case t.Phase == Ended && !host.Succeeded(t.Exit):
		return "", refused("%s", t.Exit)
	case t.Phase != Waiting:
		return t.Order.Nonce, nil // an earlier repetition has submitted it
	case !t.awaitsCall:
		return "", &WaitsError{Order: t.Order.Nonce, Link: d.whereToApprove(t.Order.Nonce)}
	}

	if err := d.checkKeptUntouched(ctx, by, in, t.Order.Nonce); err != nil {
		return "", by.visibleError(in, err)
	}
	return t.Order.Nonce, convertRequestError(d.cfg.Requests.RunCall(ctx, t.Order.Nonce, in, as))
}

// AwaitCall waits until the op of a host-call has ended, or ctx has. It returns nil if the op has succeeded.
func (d *Desk) AwaitCall(ctx context.Context, n op.Nonce) error {
	switch a := d.cfg.Engine.Wait(ctx, n); a.Outcome { //nolint:exhaustive // the others haven't ended
	case job.Succeeded, job.AlreadyApplied:
		return nil
	case job.Failed, job.Voided:
		return refused("%s", a.Detail)
	case job.Indeterminate:
		return refused("the outcome of this call is unknown, and writ doesn't send it again: "+
			"people must settle it (writ recovery show %s)", n.Short())
	}
	return unavailable("the approved call hasn't ended yet: see writ ops show %s before you repeat it", n.Short())
}

// checkBinUntouched refuses a call that would change a guest in the recycle bin, take its disks or backups, or lift a fence. It runs for
// the first call and again for the approved one. The engine checks the target once more under its lock.
func (d *Desk) checkBinUntouched(ctx context.Context, in op.Intent) error {
	c, _ := in.Params.ParseCall() // the intent is valid
	for _, vmid := range append(c.OtherGuests(), in.Target.Owner()) {
		if vmid == 0 {
			continue
		}
		switch g, err := d.loadGuest(ctx, vmid); {
		case err != nil:
			return err
		case g.InBin() && c.Topic == class.Unprotection && in.Target.Volume != "":
			// The host's page has only one button for the protection, so this may be a person who wants to keep it.
			return refused("%s is in the recycle bin, so its backups stay protected. To keep a temporary protection for good, "+
				"delete writ's line from the backup's notes. To remove a protection, keep the guest first (writ keep %d)", g.Name(), vmid)
		case g.InBin():
			return refused("%s is in the recycle bin: keep it first (writ keep %d)", g.Name(), vmid)
		}
	}

	if why := op.Because(d.cfg.Engine.Protects(in.Target)); why.Exists() && c.Topic == class.Unprotection && in.Target.Guest != nil {
		return unavailable("%s", why)
	}
	if c.Topic == class.DiskReassign {
		return d.checkDiskNotShared(ctx, in.Target, cmp.Or(c.Form.Get("disk"), c.Form.Get("volume")))
	}

	if !reachesStorages(c) {
		return nil
	}
	recycled, err := d.cfg.Service.Recycled(ctx)
	if err != nil {
		return unavailable("the recycle bin can't be read: %v; nothing was done", err).AdviseRetry()
	} else if recycled == nil {
		return unavailable("the recycle bin can't be read at the moment: nothing was done, try again")
	}

	ctx = d.cfg.Host.ReadOnce(ctx) // the guests share jobs and storages
	for _, vmid := range slices.Sorted(maps.Keys(recycled)) {
		switch why, err := d.takesFrom(ctx, c, *recycled[vmid]); {
		case err != nil:
			return err
		case why.Exists():
			return refused("%s is in the recycle bin, and %s", recycled[vmid].Name(), why)
		}
	}
	return nil
}

// reachesStorages reports whether a call can take disks or backups from guests other than its target.
func reachesStorages(c op.Call) bool {
	return (c.Topic == class.Retention && !c.IsBackup()) || c.Topic == class.StorageRemoval
}

// dataAtRisk says what such a call can take from a guest.
func dataAtRisk(c op.Call) string {
	if pool := c.JoinedPool(); pool != "" {
		return "backups that a job of pool " + pool + " would prune"
	}
	return "disks or backups on storage " + c.Storage()
}

// checkDiskNotShared refuses to reassign a disk that another guest has, too. The host would rename it, and that guest may be in the recycle
// bin, or kept. People only read about the two guests in the call.
func (d *Desk) checkDiskNotShared(ctx context.Context, guest op.Target, key string) error {
	seen, err := d.cfg.Host.ReadDisk(ctx, guest, key)
	disk, othersNumber := seen.Volume, false
	namedAfterAnother := disk != nil && disk.VMID != 0 && disk.VMID != seen.VMID
	if err == nil && namedAfterAnother {
		_, othersNumber, err = d.cfg.Host.FindGuest(ctx, disk.VMID)
	}
	switch {
	case err != nil:
		return unavailable("can't check whether other guests use %s: %v; nothing was done", key, err)
	case othersNumber:
		return refused("%s: %s belongs to guest %d: detach it here, and reassign it there", key, disk.ID, disk.VMID)
	case disk != nil && len(disk.Users) > 0:
		return refused("%s: the same disk is in use as %s: detach it there first", key, strings.Join(disk.Users, ", "))
	}
	return nil
}

// checkKeptUntouched withdraws an approved call on a storage if it takes data from a guest that people have kept since its request,
// or whose wait has begun since. The engine only stops orders that name the guest or one of its volumes.
func (d *Desk) checkKeptUntouched(ctx context.Context, by Caller, in op.Intent, n op.Nonce) error {
	c, _ := in.Params.ParseCall()
	if !reachesStorages(c) {
		return nil
	}
	kept, err := bin.KeptSince(ctx, d.cfg.Store, n)
	if err != nil {
		return unavailable("can't check for kept guests: %v; nothing was done", err)
	}
	if err := d.withdrawIfTaking(ctx, by, c, n, kept, "was kept"); err != nil {
		return err
	}
	waiting, err := bin.OrderedSince(ctx, d.cfg.Store, request.Stream(n), 0)
	if err != nil {
		return unavailable("can't check for waiting guests: %v; nothing was done", err)
	}
	waiting = slices.DeleteFunc(waiting, func(g bin.Guest) bool { return !g.IsHeld() })
	return d.withdrawIfTaking(ctx, by, c, n, waiting, "began to wait")
}

// withdrawIfTaking withdraws an approved call on a storage if it takes data from one of some guests. Event is what has happened to
// them since its request.
func (d *Desk) withdrawIfTaking(ctx context.Context, by Caller, c op.Call, n op.Nonce, guests []bin.Guest, event string) error {
	for _, g := range guests {
		switch why, err := d.takesFrom(ctx, c, g); {
		case err != nil:
			return err
		case !why.Exists():
			continue
		}
		reason := fmt.Sprintf("%s %s after this was requested, and has %s", g.Name(), event, dataAtRisk(c))
		if _, err := d.cfg.Requests.Withdraw(ctx, request.Caller{Name: by.Client, InNameOnly: true}, n, reason); err != nil {
			return convertRequestError(err)
		}
		return refused("%s: if you still want this, do the same again, and people are asked again", reason)
	}
	return nil
}

// takesFrom returns how a call on a storage takes a disk or backup from a guest, and what to do; empty if it doesn't.
func (d *Desk) takesFrom(ctx context.Context, c op.Call, g bin.Guest) (op.Obstacle, error) {
	if g.Order.Target.Guest == nil {
		return op.Obstacle{}, nil
	}

	storages, err := d.storagesAtRisk(ctx, c, g.Order.Target.Owner())
	if err != nil {
		return op.Obstacle{}, unavailable("%s is or was in the recycle bin, and its retention can't be read: %v; nothing was done", g.Name(), err)
	}

	for _, storage := range storages {
		if storage == "" {
			return op.Because("the job could prune its backups in a place that can't be listed: give the job a storage"), nil
		}
		held, err := d.cfg.Host.HeldOn(ctx, g.Order.Target, storage)
		if lost, ok := errors.AsType[*host.LostGuestError](err); ok {
			return op.Obstacle{}, unavailable("%s is or was in the recycle bin, and may have data on that storage, but %v", g.Name(), lost)
		}
		if err != nil {
			return op.Obstacle{}, unavailable(
				"%s is or was in the recycle bin, and may have backups there: %v. "+
					"Try again when the storage is enabled and online, or make this change on a node",
				g.Name(), err)
		}

		for _, v := range held {
			if why := takenBy(c, v); why.Exists() {
				return why, nil
			}
		}
	}
	return op.Obstacle{}, nil
}

// storagesAtRisk returns the storage that a call removes, or those on which it tightens a guest's own retention.
func (d *Desk) storagesAtRisk(ctx context.Context, c op.Call, vmid int) ([]string, error) {
	if c.Topic != class.Retention {
		return []string{c.Storage()}, nil
	}
	cluster, err := d.cfg.Host.Retention(ctx)
	if err != nil {
		return nil, err
	}
	change, err := cluster.Apply(c.At, c.Form)
	if err != nil {
		return nil, err
	}
	return change.TighterFor(vmid), nil
}

// takenBy returns how a call takes a volume on its storage from its guest, and what to do; empty if it doesn't.
func takenBy(c op.Call, v op.VolumeSeen) op.Obstacle {
	switch {
	case c.Topic == class.StorageRemoval:
		return op.Becausef("would lose %s: keep the guest, or wait until it is destroyed", v.ID)
	case v.Content == "backup" && !v.Protected:
		return op.Becausef("the host could prune its backup %s: protect its backups there, or keep the guest, first", v.ID)
	}
	return op.Obstacle{}
}

// whenItRuns is for the log of a task that waits for approval.
func whenItRuns(in op.Intent) string {
	if in.About().SubmittedByCaller {
		return in.Params.CallTitle() + ": once it is approved, do the same again to carry it out"
	}
	return "it runs as soon as it is approved, whether or not you wait for it"
}
