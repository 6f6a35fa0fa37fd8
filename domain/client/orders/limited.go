package orders

import (
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// The desk reads the host with the service's rights. A limited caller learns that other guests stand in the way, but not which.

// unnamedGuest replaces the users of a disk.
const unnamedGuest = "a guest that only auditors of /vms see here"

func (c Caller) isLimited() bool { return c.Limited != nil && c.Limited() }

// visible returns what was observed, without the other guests if the caller is limited.
func (c Caller) visible(seen op.Observed) op.Observed {
	seen.Users, seen.Clones = c.visibleUsers(seen.Users), c.visibleUsers(seen.Clones)
	if seen.Volume != nil {
		volume := *seen.Volume
		volume.Users = c.visibleUsers(volume.Users)
		seen.Volume = &volume
	}
	if seen.Pool != nil {
		pool := *seen.Pool
		pool.Users = c.visibleUsers(pool.Users)
		seen.Pool = &pool
	}
	return seen
}

func (c Caller) visibleUsers(users []string) []string {
	if len(users) == 0 || !c.isLimited() {
		return users
	}
	return []string{unnamedGuest}
}

// visibleError returns the error of checking what a host-call takes from other guests, without them if the caller is limited.
func (c Caller) visibleError(in op.Intent, err error) error {
	if err == nil || !c.isLimited() {
		return err
	}
	call, _ := in.Params.ParseCall() // the intent is valid
	if !reachesStorages(call) && call.Topic != class.DiskReassign {
		return err
	}
	if _, final := errors.AsType[*RefusedError](err); final {
		return refused("it could take a disk or backup from a guest that uses it, is in the recycle bin, or was kept: " +
			"ask an administrator who may audit all guests")
	}
	return unavailable("can't check whether other guests would lose disks or backups: nothing was done; if this lasts, ask an administrator")
}

// A Reader says what the reader of a task's log may see besides the task's own guest.
type Reader struct {
	SeesGuests, SeesJobs bool
}

// inUseElsewhere replaces the text of a failure that can name other guests.
const inUseElsewhere = "nothing was done, because its disks are in use elsewhere, or have changed: ask an administrator"

// hiddenReason replaces the reason of a wait. That is an error of the host, which can name any guest. Its storage stays, because
// the host's own task would name that, too.
func hiddenReason(n op.Nonce, why string) string {
	ask := fmt.Sprintf("an administrator can see why with writ status %.8s", string(n))
	if storage := host.StorageIn(why); storage != "" {
		return fmt.Sprintf("storage '%s' can't be used, and %s", storage, ask)
	}
	return ask
}

// namesOthers reports whether the evidence of a failure has obstacles that can name other guests.
func namesOthers(kind op.FailureKind, evidence *op.Evidence) bool {
	if kind != op.KindPrecondition || evidence == nil {
		return false
	}
	return canNameOthers(op.DecodeObstacles(evidence.Reasons))
}

func canNameOthers(obstacles op.Obstacles) bool {
	return obstacles.Has(op.FieldClones, op.FieldUsers, "target.volume", "target.pool")
}

// NamesOthers reports whether a task's exit status or wait can name other guests than its own.
func (t Task) NamesOthers() bool { return t.namesOthers }

// WithoutOthers returns a task as limited callers see it.
func (t Task) WithoutOthers() Task {
	switch {
	case !t.namesOthers:
	case t.delayed:
		t.Waits = t.hiddenDelay()
	case t.untried:
		t.Exit = t.hiddenDelay()
	default:
		t.Exit = inUseElsewhere
	}
	return t
}

func (t Task) hiddenDelay() string {
	return delayError{t.delay.outcome, hiddenReason(t.Order.Nonce, t.delay.cause)}.Error()
}
