package audit

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// This file corrects the stories of orders and guests after a restore.

// addRollbacks replaces the headline of an order that may have run. Its steps still quote the record.
func (s *Story) addRollbacks(in *request.Streams, rollbacks request.Rollbacks) {
	if len(rollbacks) == 0 || s.unreadable {
		return
	}

	t := in.Timeline()
	if !rollbacks.MayHaveRun(t) {
		wasVoid := t.WasClosedBefore(rollbacks[0])
		if t.OrderedAt.IsZero() && !wasVoid { // the ledger has never seen its document
			s.Headline += ", as far as this ledger shows; " + restoreNote(rollbacks)
		}
		return
	}

	what := "the op"
	if in.Op.Started != nil {
		what = intentWords(in.Op.Started.Intent)
	} else if in.Request.Made != nil {
		what = intentWords(in.Request.Order.Intent())
	}
	if name := request.StatusOf(*in, nil, time.Time{}).Name; name != "" {
		what = name + ": " + what
	}
	s.MayHaveRun, s.Headline = true, SafeLine(what)+" "+request.MayHaveRunText+". "+request.HowToCheck

	for i := range s.Steps {
		if step := &s.Steps[i]; step.Event == op.TypeFailed || step.Event == op.TypeVoided {
			step.Details = append(step.Details, "this only describes the restored ledger, which may lack an attempt")
		}
	}
}

func restoreNote(rollbacks request.Rollbacks) string {
	return "writ was restored at " + toSecond(rollbacks.LastAt()) + ", and may have lost orders from after its backup"
}

// A notOnRecordError is ErrNotOnRecord for a restored ledger, which can't say that the order never ran.
type notOnRecordError struct{ note string }

func (e notOnRecordError) Error() string {
	return "nothing is on record under this nonce, but " + e.note
}

func (notOnRecordError) Unwrap() error { return ErrNotOnRecord }

// notOnRecord returns the error for a nonce without a story.
func notOnRecord(gaps []Finding, history *gateHistory) error {
	if len(gaps) > 0 {
		return fmt.Errorf("nothing was found under this nonce, but part of the record can't be read: %s", gaps[0].Found)
	}

	err := ErrNotOnRecord
	if all := history.rollbacks.Rollbacks; len(all) > 0 {
		err = notOnRecordError{restoreNote(all)}
	}
	if history.unnamed > 0 {
		return fmt.Errorf("%w; or its writ is one of %s that were only counted, without their nonces", err,
			plural(uint64(history.unnamed), "refusal", "refusals"))
	}
	return err
}

// followTimeline is [request.Streams.Timeline] for the facts of a guest's story.
func (o *guestOrder) followTimeline(f *GuestFact) {
	t := &o.timeline
	t.Nonce = f.Order

	switch f.Type {
	case request.TypeMade, op.TypeStarted:
		*t = request.Timeline{Nonce: f.Order, OrderedAt: f.At, NotBefore: f.NotBefore, ExpiresAt: f.ExpiresAt}
	case op.TypeLaunching:
		t.Announced = true
	case op.TypeSucceeded:
		t.HasEffect = true
	case op.TypeFailed:
		t.FailedAt, t.HasEffect = f.At, f.Effect != op.EffectNone
		if t.ExpiresAt.IsZero() { // a keyless op has no document to repeat
			t.CloseAt(f.At)
		}
	case op.TypeVoided:
		t.VoidAt(f.At, !f.NoEpoch)
	}
}

// addRollbacks adds to the guest's story that the order may have run. It runs after the last fact.
func (o *guestOrder) addRollbacks(rollbacks request.Rollbacks) {
	i := slices.IndexFunc(rollbacks, func(r request.Rollback) bool { return request.Rollbacks{r}.MayHaveRun(o.timeline) })
	if i < 0 {
		return
	}
	s, at, id := o.guest, rollbacks[i].At, orderID(o.first.Order)

	// Recovery ends a claimed op "without effect", because the copy lacks its announcement.
	if !o.timeline.Announced {
		s.Entries = slices.DeleteFunc(s.Entries, func(e StoryEntry) bool {
			return e.Kind == "failed" && e.Order == id && e.At.Equal(o.timeline.FailedAt)
		})
	}

	doubt := o.what() + " " + request.MayHaveRunText
	s.add(&GuestFact{At: at, Order: o.first.Order}, "unknown", "", doubt+". "+request.HowToCheck)
	if launch.TakesGuest(*o.first.Intent) && s.isUnwatchedSince(at) {
		s.become(FateUnknown, "may have been destroyed: "+doubt)
	}
}

// isUnwatchedSince reports whether nothing shows that the guest has existed after a time. The recycle bin watches its own guests.
func (s *GuestStory) isUnwatchedSince(at time.Time) bool {
	return s.Fate == FateExists && s.fateText == "" && s.lastSeen.Before(at)
}

// destroyedByLostAttempt adds a task of writ's own that only the host remembers.
func (s *GuestStory) destroyedByLostAttempt(f *GuestFact) {
	d := f.Outside
	by := outside.ByLostAttempt + ", at " + toSecond(d.Time)

	switch {
	case d.Failed != "":
		s.add(f, "unknown", "", d.String())
		s.become(FateUnknown, "may be partly destroyed "+by)
	case d.Replaced:
		s.add(f, "done", "", d.String())
		s.forgetRestoredValues()
		s.become(FateExists, "was overwritten with a backup "+by)
	default:
		s.add(f, "destroyed", "", d.String())
		s.endByTask(f, FateDestroyed, "was destroyed "+by)
	}
}

const sameAfterRestore = "That may be the same guest, with a name and identity from the time that the restored ledger has lost"

// hasLostChanges reports whether the ledger was restored between the last time that writ read a guest, and a later time.
func (t *storyBuilder) hasLostChanges(s *GuestStory, until time.Time) bool {
	return slices.ContainsFunc(t.restores, func(r request.Rollback) bool {
		return !s.readAt.IsZero() && s.readAt.Before(r.At) && !until.Before(r.At)
	})
}

// vanished adds that writ no longer found a waiting guest. The event doesn't show whether the VMID was free, or had a guest with another
// identity. After a restore, the second case proves nothing.
func (t *storyBuilder) vanished(s *GuestStory, f *GuestFact) {
	sign := "writ no longer found it at " + toSecond(f.At)
	if s.IsGone() || s.Fate == FateUnknown || !t.hasLostChanges(s, f.At) {
		s.markMissing(f, sign)
		return
	}

	doubt := sign + ", but another guest may have its number. " + sameAfterRestore
	s.add(&GuestFact{At: f.At, Position: f.Position}, "unknown", "", doubt)
	s.become(FateUnknown, "may be gone: "+doubt)
	s.inBinSince, s.mayBeRenamed = time.Time{}, true
}
