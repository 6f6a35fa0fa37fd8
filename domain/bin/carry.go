package bin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A keep must survive a new identity of its guest, and a restore of writ.

// TypeKeepCarried is the type of KeepCarried.
const TypeKeepCarried = "KeepCarried"

// ByRestore is the name under which the service acts after a restore. Its voids don't count as keeps.
const ByRestore = "(restore)"

// KeepCarried applies an earlier keep to a guest's identity. It can follow any event, and doesn't change the state.
type KeepCarried struct {
	Header

	Guest    op.Guest `json:"guest,omitzero"`    // zero in the stream of a volume
	Identity Identity `json:"identity,omitzero"` // empty if the guest couldn't be read, so any guest is covered
	// Keep is the revision of that keep. It is nil if a restore has lost the keep, and only the host has its trace.
	Keep *uint64 `json:"keep,omitzero"`
}

// Type implements Event.
func (*KeepCarried) Type() string { return TypeKeepCarried }

// Text describes the event for people.
func (e *KeepCarried) Text() string {
	if e.Keep == nil {
		return "it was kept after the backup from which writ was restored"
	}
	if e.Identity.Type == "" {
		return "it couldn't be read after a rollback or restore, so its keep covers any guest with its VMID"
	}
	return "its keep also covers its new hostname or UUID"
}

func (g *Guest) carryKeep(e *KeepCarried) error {
	isVolume := IsVolumeStream(g.Stream)
	if !isVolume && GuestStream(e.Guest.VMID) != g.Stream {
		return errors.New("it is about another guest")
	}
	keep := Keep{Revision: g.Events, At: e.At, By: ByRestore, Reason: e.Text()}
	if e.Keep != nil {
		i := slices.IndexFunc(g.Keeps, func(k Keep) bool { return k.Revision == *e.Keep })
		if i < 0 {
			return errors.New("it names no keep of the guest")
		}
		keep = g.Keeps[i] // with its revision, so the orders since then stay valid
		if keep.awaitsIdentity() {
			g.Keeps = slices.Delete(slices.Clone(g.Keeps), i, i+1)
		}
	}
	keep.Identity, keep.Gone = e.Identity, false
	g.addKeep(keep)
	slices.SortStableFunc(g.Keeps, func(a, b Keep) int { return cmp.Compare(a.Revision, b.Revision) })
	if g.State == StateNone && !isVolume { // no order names the guest
		g.Order.Target, g.Order.Identity = op.Target{Guest: &e.Guest}, e.Identity
	}
	return nil
}

// KeepToCarry returns the event that must be on record before a guest gets another identity; nil if it needs none. A keep covers
// a container while its hostname is the same, and a machine while its UUID is. So the guest's other values may change freely.
func (g Guest) KeepToCarry(seen op.Observed, next Identity) *KeepCarried {
	keep := Covering(g.Keeps, IdentityOf(seen))
	if keep == nil || !seen.Found {
		return nil
	}
	isEnough := func(k Keep) bool {
		was := k.Identity
		sameUID := was.UID != "" && was.UID == next.UID
		sameValue := was.SMBIOSUUID == next.SMBIOSUUID && (was.Type == op.QEMU || was.Name == next.Name)
		isOriginal := !k.Gone && was.UID == "" // a restored copy is only known by its MAC addresses
		return k.Revision >= keep.Revision && k.Covers(next) && (sameUID || (sameValue && isOriginal))
	}
	if slices.ContainsFunc(g.Keeps, isEnough) {
		return nil
	}
	return &KeepCarried{Guest: op.Guest{Type: seen.Type, VMID: seen.VMID}, Identity: next, Keep: new(keep.Revision)}
}

// awaitsIdentity reports whether a restore has repeated the keep of a guest that it couldn't read.
// Such a keep covers whichever guest has the number.
func (k Keep) awaitsIdentity() bool { return k.By == ByRestore && k.Identity.Type == "" }

// hasRestoredKeepAfter reports whether a restore has repeated a keep after t. That doesn't change the guest's state: only a
// read of the guest shows whether it has left the recycle bin.
func (g Guest) hasRestoredKeepAfter(t time.Time) bool {
	return slices.ContainsFunc(g.Keeps, func(k Keep) bool { return k.By == ByRestore && k.At.After(t) })
}

// ShowsKeep reports whether people have removed the protection of a guest in the recycle bin, which a restored stream may not know.
func (g Guest) ShowsKeep(seen op.Observed) bool {
	return !seen.Protection && (seen.InBin != "" || (g.Removed() && !g.isGone(seen)))
}

// KeepAfterRestore returns the event for a guest that a restore couldn't read; nil if it needs none.
func (g Guest) KeepAfterRestore(seen op.Observed) *KeepCarried {
	e := &KeepCarried{Guest: op.Guest{Type: seen.Type, VMID: seen.VMID}, Identity: IdentityOf(seen)}
	switch i := slices.IndexFunc(g.Keeps, Keep.awaitsIdentity); {
	case !seen.Found || seen.Identity().Blank():
		return nil
	case i >= 0:
		e.Keep = new(g.Keeps[i].Revision)
	case g.State.Active() || !g.ShowsKeep(seen) || Covering(g.Keeps, e.Identity) != nil: // the keeper watches an active guest
		return nil
	}
	return e
}

// CarryKeep appends the event that decide returns, if any. The event can only block orders, so a standby may append it too.
func CarryKeep(
	ctx context.Context, store eventstore.Store, clock journal.Clock, who journal.Identity, stream string, decide func(Guest) *KeepCarried,
) error {
	_, err := journal.New(store, clock, guestStream(stream)).Update(ctx, func(g Guest) (journal.Event, error) {
		e := decide(g)
		if e == nil {
			return nil, nil
		}
		e.Header = Header{Request: g.Request, Agent: who.Site.Agent, Instance: who.Instance, At: clock.Now().UTC()}
		return e, nil
	})
	return err
}

// RestoreStream holds what restores have found on the host.
const RestoreStream = "restores"

// TypeMarksFound is the type of MarksFound.
const TypeMarksFound = "MarksFound"

// MarksFound lists the guests that have the marks of the recycle bin, although a restored ledger lacks their removal. It also
// lists those that couldn't be read. The newest event has the guests that the service has yet to check.
type MarksFound struct {
	Guests []op.Target `json:"guests"`
	At     time.Time   `json:"at"`
}

// Type implements journal.Event.
func (*MarksFound) Type() string { return TypeMarksFound }

// IsUnchecked reports whether the service has yet to check a guest after a restore. Until then, its stream may lack a removal or a
// keep. The check can come a minute after the guest's node is back, and no order may use that gap.
func IsUnchecked(ctx context.Context, store eventstore.Store, vmid int) (bool, error) {
	rec, restored, err := journal.NewAppender(store, RestoreStream).Head(ctx)
	if err != nil || !restored {
		return false, err
	}
	found, err := op.DecodeAs(rec.Type, rec.Data, new(MarksFound))
	return err == nil && slices.ContainsFunc(found.Guests, func(t op.Target) bool { return t.Owner() == vmid }), err
}

// KeepIfUnchecked records the keep that an unchecked guest shows. It reports whether the keep is new.
func KeepIfUnchecked(
	ctx context.Context, store eventstore.Store, clock journal.Clock, who journal.Identity, seen op.Observed,
) (kept bool, _ error) {
	if seen.InBin == "" || seen.Protection {
		return false, nil
	}
	unchecked, err := IsUnchecked(ctx, store, seen.VMID)
	if !unchecked {
		return false, err
	}
	err = CarryKeep(ctx, store, clock, who, GuestStream(seen.VMID), func(g Guest) *KeepCarried {
		e := g.KeepAfterRestore(seen)
		kept = e != nil && e.Keep == nil
		return e
	})
	return kept, err
}

// AdoptsMarks reports whether the service is adopting a guest that entered the recycle bin after the restored backup was made.
// writ has protected that guest itself, so the protection is no obstacle.
func AdoptsMarks(askedBy string, seen op.Observed) bool {
	return askedBy == ByRestore && seen.InBin != ""
}

// HasLostMarks reports whether a guest that is being adopted still has the marks from before the restore.
func (g Guest) HasLostMarks(seen op.Observed) bool {
	return AdoptsMarks(g.Order.AskedBy, seen) && !g.hasBinNote(seen)
}
