package orders

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

// This file decides which calls need no op, because they lose no data, or only what their client made.

// A Condition is something about a guest that makes a call harmless.
type Condition struct {
	Fact  Fact
	Node  string   // as the call names it
	Guest op.Guest // its type is empty if the call names none
	Disk  string   // the key of a disk in the guest's configuration, such as scsi0, or the ID of an image
	// Why is the reason for a refusal if the fact isn't true.
	Why string
}

// A Fact is the property that a condition requires.
type Fact uint8

// The facts. "Own" guests are those that the client made.
const (
	Stopped      Fact = iota + 1 // the guest isn't running
	MayUnprotect                 // it has no protection, or only the client protected it: an own guest, or a person just now
	SoleUser                     // nothing else uses the disk
	NeverStarted                 // the same, and it is an own guest, and no guest has run on the disk, so that it holds nothing new
	OwnImage                     // the disk is a cloud-init image made for an own guest, and nothing else uses it
	RemovedSeed                  // the disk is a cloud-init file, and only guests that the client has removed use it
)

func (f Fact) String() string {
	return map[Fact]string{
		Stopped:      "is stopped",
		MayUnprotect: "is not protected, or only by the client itself",
		SoleUser:     "is the only user of the disk",
		NeverStarted: "is the client's own, the only user of the disk, and was never started",
		OwnImage:     "is the client's own and the only user of the image",
		RemovedSeed:  "was removed by the client, and only such guests use the file",
	}[f]
}

// A GuestReader shows guests and their disks as they are now.
type GuestReader interface {
	FindGuest(ctx context.Context, vmid int) (op.Target, bool, error)
	// HasNoGuest reports whether a VMID is free, even of guests that the reader may not see.
	HasNoGuest(ctx context.Context, vmid int) (bool, error)
	ReadGuest(ctx context.Context, target op.Target) (op.Observed, error)
	ReadDisk(ctx context.Context, target op.Target, key string) (op.Observed, error)
	ReadVolumeUsers(ctx context.Context, node, volid string) (*op.VolumeSeen, error)
	// NeverStarted reports whether a guest has never run since a task made it. If so, it also returns the other guests that were
	// started since, on nodes that reach seen.Volume.
	NeverStarted(ctx context.Context, seen op.Observed, madeBy string) (never bool, others []int, err error)
}

// A ConditionChecker checks conditions.
type ConditionChecker struct {
	Host   GuestReader
	Book   *client.Book
	Orders *Desk
	// Protects returns why writ itself may be protecting a guest, and when to try again, or an empty string.
	Protects func(t op.Target) string
	// CheckFences returns an error while a lost call for a guest may still arrive, even if people have voided its op.
	CheckFences func(ctx context.Context, vmid int) error
	// InBin reports whether a guest is in the recycle bin, or may be.
	InBin func(ctx context.Context, vmid int) bool
}

// Evidence is what was read to judge a call.
type Evidence struct {
	Client string
	Seen   op.Observed  // the guest whose configuration the call changes; zero if it changes none
	Own    *client.Made // nil unless the client made it
	// Unprotects means that the call removes the client's own protection from the guest.
	Unprotects bool
	// Deletes are the disks that the call deletes and that were made for the guest.
	Deletes []string

	// undoUntil is set if the call undoes a protection that a person has just set.
	undoUntil time.Time
}

// Removes reports whether the call removes something that the client owns.
func (l Evidence) Removes() bool { return l.Unprotects || len(l.Deletes) > 0 }

// FindObstacle returns why a client's call isn't harmless, or no obstacle if all its conditions are met. The error is
// orders.ErrNoGuest if the host has no such guest.
func (j *ConditionChecker) FindObstacle(ctx context.Context, name string, conditions []Condition) (l Evidence, why op.Obstacle, err error) {
	l.Client = name
	for _, cond := range conditions {
		if why, err = j.unmet(ctx, &l, cond); err != nil || why.Exists() {
			break
		}
	}
	return l, why, err
}

// Unprotected returns a look at an unprotected guest whose protection the client could later remove: its own guest, or any guest
// for a person. Otherwise, or if that isn't known, it returns nil.
func (j *ConditionChecker) Unprotected(ctx context.Context, name string, person bool, at op.Target) *Evidence {
	seen, err := j.Host.ReadGuest(ctx, at)
	if err != nil || !seen.Found || seen.Protection {
		return nil
	}
	own, err := j.Book.Own(ctx, name, seen)
	if err != nil {
		return nil
	}
	// While an op has the guest, its fence may come to rely on this protection.
	mayUnprotectLater := own != nil || (person && !op.Because(j.Protects(at)).Exists())
	if !mayUnprotectLater {
		return nil
	}
	return &Evidence{Client: name, Seen: seen, Own: own}
}

// Unchanged reports whether the guest's configuration is still the one that was looked at.
func (j *ConditionChecker) Unchanged(ctx context.Context, l Evidence) bool {
	seen, err := j.readAgain(ctx, l)
	return err == nil && seen.Found && seen.Digest == l.Seen.Digest
}

func (j *ConditionChecker) readAgain(ctx context.Context, l Evidence) (op.Observed, error) {
	return j.Host.ReadGuest(ctx, op.Target{Node: l.Seen.Node, Guest: &op.Guest{Type: l.Seen.Type, VMID: l.Seen.VMID}})
}

// Protected records that the client has protected a guest that Unprotected returned.
func (j *ConditionChecker) Protected(ctx context.Context, l Evidence) error {
	if l.Own != nil {
		return j.recordProtection(ctx, l, true)
	}
	seen, err := j.readAgain(ctx, l)
	if err != nil || !seen.Protection {
		return err
	}
	return j.Book.Protected(ctx, l.Client, seen)
}

// recordProtection records that the protection of an own guest is the client's, or isn't any more.
func (j *ConditionChecker) recordProtection(ctx context.Context, l Evidence, on bool) error {
	return j.Book.ChangeOwns(ctx, l.Client, l.Seen.VMID, l.Own.Task(), func(o *client.Owns) { o.Protection = on })
}

// GiveUp records that what the call removes isn't the client's any more. People may protect the guest next, or make
// another disk of that name.
func (j *ConditionChecker) GiveUp(ctx context.Context, l Evidence) error {
	if l.Own == nil {
		return j.Book.MayUnprotectUntil(ctx, l.Client, l.Seen, time.Time{})
	}
	return j.Book.ChangeOwns(ctx, l.Client, l.Seen.VMID, l.Own.Task(), func(o *client.Owns) {
		o.Protection = o.Protection && !l.Unprotects
		o.Disks = slices.DeleteFunc(o.Disks, func(id string) bool { return slices.Contains(l.Deletes, id) })
	})
}

// TakeBack undoes GiveUp, if the host has removed nothing.
func (j *ConditionChecker) TakeBack(ctx context.Context, l Evidence) error {
	if l.Own == nil {
		return j.Book.MayUnprotectUntil(ctx, l.Client, l.Seen, l.undoUntil)
	}
	return j.Book.ChangeOwns(ctx, l.Client, l.Seen.VMID, l.Own.Task(), func(o *client.Owns) {
		o.Protection = o.Protection || l.Unprotects
		o.Disks = append(o.Disks, l.Deletes...)
	})
}

// unmet returns why a condition isn't met, or no obstacle.
func (j *ConditionChecker) unmet(ctx context.Context, l *Evidence, cond Condition) (op.Obstacle, error) {
	switch cond.Fact {
	case Stopped:
		if stopped, err := j.isStopped(ctx, cond.Guest.VMID); err != nil || stopped {
			return op.Obstacle{}, err
		}
		return op.Because(cond.Why), nil
	case OwnImage:
		switch removed, err := j.Orders.HasRemoved(ctx, l.Client, cond.Guest.VMID); {
		case err != nil:
			return op.Obstacle{}, err
		case !removed:
			return j.whyImageNotOwn(ctx, l.Client, cond)
		}
		return j.whySeedInUse(ctx, l.Client, cond)
	case RemovedSeed:
		return j.whySeedInUse(ctx, l.Client, cond)
	case MayUnprotect, SoleUser, NeverStarted:
	}

	seen, err := j.Host.ReadDisk(ctx, op.Target{Node: cond.Node, Guest: &cond.Guest}, cond.Disk)
	switch {
	case err != nil:
		return op.Obstacle{}, err
	case !seen.Found:
		return op.Obstacle{}, ErrNoGuest
	case l.Seen.Found && l.Seen.Digest != seen.Digest:
		return op.Obstacle{}, errors.New("its configuration is being changed")
	}

	l.Seen = seen
	l.Own, err = j.Book.Own(ctx, l.Client, seen)
	switch {
	case cond.Fact == MayUnprotect:
		return j.foreignProtection(ctx, l, cond, err)
	case err != nil:
		return op.Obstacle{}, err
	}
	return j.unsafeToDelete(ctx, l, cond)
}

// isStopped reports whether no running guest has a VMID. Lists leave out the guests that writ may not see, so they can't prove
// that there is none.
func (j *ConditionChecker) isStopped(ctx context.Context, vmid int) (bool, error) {
	seen, err := j.find(ctx, op.Guest{VMID: vmid})
	if err != nil || seen.Found {
		return seen.Status == "stopped", err
	}
	return j.Host.HasNoGuest(ctx, vmid)
}

// foreignProtection returns why a client may not take off a guest's protection, or no obstacle.
func (j *ConditionChecker) foreignProtection(ctx context.Context, l *Evidence, cond Condition, err error) (op.Obstacle, error) {
	protects := false
	if err == nil && l.Own != nil {
		var owns client.Owns
		owns, err = j.Book.Owns(ctx, l.Client, l.Seen.VMID, l.Own.Task())
		protects = owns.Protection
	}

	switch {
	case !l.Seen.Protection && protects:
		return op.Obstacle{}, j.recordProtection(ctx, *l, false) // others have taken it off
	case !l.Seen.Protection:
		return op.Obstacle{}, nil
	case err != nil:
		return op.Obstacle{}, err
	}

	if why := op.Because(j.Protects(op.Target{Node: cond.Node, Guest: &cond.Guest})); why.Exists() && !protects {
		return op.Obstacle{}, &UnavailableError{Why: why.String()}
	}
	// Others may have removed the client's protection, and a fence may have put the same one back.
	if err := j.CheckFences(ctx, l.Seen.VMID); err != nil {
		return op.Obstacle{}, &UnavailableError{Why: err.Error()}
	}

	if protects {
		l.Unprotects = true
		return op.Obstacle{}, nil
	}

	// The recycle bin can protect a guest without changing anything else, so the digest alone doesn't rule it out.
	if l.Own != nil || j.InBin(ctx, l.Seen.VMID) {
		return op.Because(cond.Why), nil
	}
	if l.undoUntil, err = j.Book.JustProtected(ctx, l.Client, l.Seen); err != nil || l.undoUntil.IsZero() {
		return op.Because(cond.Why), err
	}
	l.Unprotects = true
	return op.Obstacle{}, nil
}

// unsafeToDelete returns why a client may not delete a disk of a guest, or no obstacle.
func (j *ConditionChecker) unsafeToDelete(ctx context.Context, l *Evidence, cond Condition) (op.Obstacle, error) {
	disk := l.Seen.Volume
	switch {
	case disk == nil && cond.Fact == NeverStarted:
		return op.Obstacle{}, nil // only its name is left
	case disk == nil:
		return op.Because(cond.Why), nil
	case cond.Fact == NeverStarted && disk.VMID != 0 && disk.VMID != l.Seen.VMID:
		return op.Obstacle{}, nil // the host only removes the entry of another guest's disk (qemu-server QemuServer.pm#try_deallocate_drive)
	case len(disk.Users) > 0 && cond.Fact == NeverStarted:
		return op.Becausef("%s: the same disk is in use as %s: leave it", cond.Disk, strings.Join(disk.Users, ", ")), nil
	case len(disk.Users) > 0:
		return op.Becausef("delete: the same disk is in use as %s: leave it out, and the source stays", strings.Join(disk.Users, ", ")), nil
	}

	hasNoOwner := disk.VMID == 0
	belongsToForeignGuest := disk.VMID == l.Seen.VMID && l.Own == nil
	if cond.Fact == SoleUser && (hasNoOwner || belongsToForeignGuest) {
		return op.Obstacle{}, nil // the host deletes it only after it has made the copy
	}

	if l.Own != nil && disk.VMID == l.Seen.VMID {
		owns, err := j.Book.Owns(ctx, l.Client, l.Seen.VMID, l.Own.Task())
		if err != nil {
			return op.Obstacle{}, err
		}

		made := slices.Contains(owns.Disks, disk.ID)
		safe := cond.Fact == SoleUser
		if made && !safe { // otherwise another guest may have left the disk behind, or people may have attached it
			if safe, err = j.neverUsed(ctx, l); err != nil {
				return op.Obstacle{}, err
			}
		}
		if safe && cond.Fact == NeverStarted { // unlike a move, it leaves no copy
			if why, err := j.Orders.KeepOrHoldObstacle(ctx, l.Seen); why.Exists() || err != nil {
				return why, err
			}
		}

		if made && safe {
			l.Deletes = append(l.Deletes, disk.ID)
		}
		if safe {
			return op.Obstacle{}, nil
		}
	}
	return op.Because(cond.Why), nil
}

// neverUsed reports whether no guest has run on a disk that was made for the client's own guest.
//
// Any guest can attach the disk and detach it again, which leaves no trace on the host. The gateway records that for calls that it
// sees (client.Book.Disown), and the client's own guests are configured through it. Other guests that were started may have had the
// disk.
func (j *ConditionChecker) neverUsed(ctx context.Context, l *Evidence) (bool, error) {
	never, others, err := j.Host.NeverStarted(ctx, l.Seen, l.Own.Task())
	if err != nil || !never {
		return false, err
	}
	for _, vmid := range others {
		other, err := j.find(ctx, op.Guest{VMID: vmid})
		if err != nil || !other.Found {
			return false, err
		}
		if own, err := j.Book.Own(ctx, l.Client, other); err != nil || own == nil {
			return false, err
		}
	}
	return true, nil
}

// whyImageNotOwn returns no obstacle if the guest an image was made for is the client's own, and nothing else
// uses the image.
func (j *ConditionChecker) whyImageNotOwn(ctx context.Context, name string, cond Condition) (op.Obstacle, error) {
	const no = "it isn't made for a guest of the client's own"
	seen, err := j.find(ctx, cond.Guest)
	if err != nil || !seen.Found {
		return op.Because(no), err
	}
	if own, err := j.Book.Own(ctx, name, seen); err != nil || own == nil {
		return op.Because(no), err
	}
	image := op.Target{Node: cond.Node, Volume: cond.Disk}
	if why, err := j.Orders.VolumeObstacle(ctx, name, op.Intent{Class: op.VolumeDelete, Target: image}); err != nil || why.Exists() {
		return why, err
	}
	volume, err := j.Host.ReadVolumeUsers(ctx, image.Node, image.Volume)
	if err != nil || volume == nil {
		return op.Because(no), err
	}
	if volume.OtherUsers || slices.ContainsFunc(volume.Guests, func(u op.VolumeUser) bool { return u.Guest != cond.Guest }) {
		return op.Because(no), nil
	}
	return op.Obstacle{}, nil
}

// whySeedInUse returns no obstacle if a cloud-init file belongs to guests that the client has put into the recycle bin. Tools
// delete such files next. An op would fail, because the guests still use them.
func (j *ConditionChecker) whySeedInUse(ctx context.Context, name string, cond Condition) (op.Obstacle, error) {
	const no = "it isn't a cloud-init file of a guest that the client has removed"
	volume, err := j.Host.ReadVolumeUsers(ctx, cond.Node, cond.Disk)
	if err != nil || volume == nil {
		return op.Because(no), err
	}
	if cond.Fact == RemovedSeed && len(volume.Users) == 0 {
		return op.Because(no), nil
	}
	isSeed := slices.ContainsFunc(volume.Guests, func(u op.VolumeUser) bool { return u.CloudInit })
	mayBeHookScript := volume.Content == "snippets" && !isSeed
	if volume.OtherUsers || mayBeHookScript {
		return op.Because(no), nil
	}
	for _, user := range volume.Guests {
		if user.Guest.Type != op.QEMU {
			return op.Because(no), nil
		}
		if removed, err := j.Orders.HasRemoved(ctx, name, user.Guest.VMID); err != nil || !removed {
			return op.Because(no), err
		}
	}
	return op.Obstacle{}, nil
}

// find reads a guest wherever it is. None is found if the number has a guest of another type.
func (j *ConditionChecker) find(ctx context.Context, guest op.Guest) (op.Observed, error) {
	at, found, err := j.Host.FindGuest(ctx, guest.VMID)
	if err != nil || !found {
		return op.Observed{}, err
	}
	if guest.Type != "" && at.Guest.Type != guest.Type {
		return op.Observed{}, nil
	}
	return j.Host.ReadGuest(ctx, at)
}
