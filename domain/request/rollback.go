package request

import (
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A restored ledger lacks what happened after its backup, so it can't say that an order didn't run. [Rollbacks.MayHaveRun] finds
// those orders for all readers. No view stores its result, and no decision about what may run uses it.

// What readers say about such an order.
const (
	MayHaveRunText = "may have run after the backup from which writ was restored"
	HowToCheck     = "Check its target and the task history in Proxmox VE"
)

// A Rollback is the acceptance of an older copy of the ledger.
type Rollback struct {
	At time.Time

	// sealedAt is the time of the preceding seal, or zero. An old copy seals nothing while it is halted, so the ledger is complete
	// up to then.
	sealedAt time.Time
	audience string          // that writs had to name before, without the agent
	tokens   map[string]bool // the prefixes of the attempts that only the host knew
}

// NewRollback returns the rollback in an event. It takes the time of the preceding seal, and the ledger's part of the audience that
// the event has ended. Both may be zero.
func NewRollback(e op.RollbackAccepted, sealedAt time.Time, audience string) Rollback {
	r := Rollback{At: e.At, sealedAt: sealedAt, audience: audience, tokens: make(map[string]bool)}
	for _, credential := range e.Attempts {
		if prefix := op.TokenPrefixIn(credential); prefix != "" {
			r.tokens[prefix] = true
		}
	}
	return r
}

// Rollbacks are those of one ledger, oldest first. An acceptance needs a restart, so a service reads them once.
type Rollbacks []Rollback

// LastAt returns the time of the newest rollback; zero if there is none.
func (all Rollbacks) LastAt() time.Time {
	if len(all) == 0 {
		return time.Time{}
	}
	return all[len(all)-1].At
}

// A Timeline says when an order could run, according to the record. A time is zero if the record has none.
type Timeline struct {
	Nonce    op.Nonce
	Audience string // of a caller's file; it only matters if the ledger has never seen the document

	OrderedAt            time.Time
	NotBefore, ExpiresAt time.Time
	Announced            bool      // its newest attempt was
	FailedAt             time.Time // that attempt's failure
	ClosedAt             time.Time // from then on, it couldn't be claimed; see CloseAt
	HasEffect            bool      // it has succeeded, or failed with an effect

	closedInDoubt bool // the copy that has closed it may already have been an old one
}

// CloseAt notes an event that ends the order. The earliest one counts. Set ExpiresAt first.
//
// An expiry closes nothing, and neither does a later event: a halted copy also expires the orders that ran after its backup. Only a
// seal proves that an order has expired unused.
func (t *Timeline) CloseAt(at time.Time) {
	if !hasPassed(t.ExpiresAt, at) && !precedes(t.ClosedAt, at) {
		t.ClosedAt, t.closedInDoubt = at, false
	}
}

// VoidAt is CloseAt for a void. It has an epoch if a leader has recorded it that knew of no newer copy of the ledger. Otherwise, the
// order may have run in such a copy, and only a later seal rules that out.
func (t *Timeline) VoidAt(at time.Time, hasEpoch bool) {
	t.CloseAt(at)
	if t.ClosedAt.Equal(at) {
		t.closedInDoubt = !hasEpoch
	}
}

// WasClosedBefore reports whether the order had ended before the time that a rollback has lost.
func (t Timeline) WasClosedBefore(r Rollback) bool {
	return precedes(t.ClosedAt, r.At) && (!t.closedInDoubt || !t.ClosedAt.After(r.sealedAt))
}

// MayHaveRun reports whether an order may have run in a history that the ledger has lost. It is pure.
//
// It compares recorded times, so it assumes that writ's clock wasn't set back across an acceptance.
func (all Rollbacks) MayHaveRun(t Timeline) bool {
	if len(all) == 0 || t.HasEffect {
		return false
	}

	// Tokens alone aren't enough: writ removes them from the host after a while, and has none without a service user.
	token := t.Nonce.TokenPrefix()
	return slices.ContainsFunc(all, func(r Rollback) bool { return r.tokens[token] || t.couldRunBefore(r) })
}

// couldRunBefore reports whether the order could run in the time that a rollback has lost.
func (t Timeline) couldRunBefore(r Rollback) bool {
	switch {
	case t.WasClosedBefore(r):
		return false
	case t.OrderedAt.IsZero():
		return r.audience != "" && strings.HasSuffix(t.Audience, "/"+r.audience)
	case t.Announced && !precedes(t.FailedAt, r.At): // recovery finds that attempt's outcome on the host
		return false
	}

	wasDue := !t.OrderedAt.After(r.At) && !t.NotBefore.After(r.At)
	return wasDue && !hasPassed(t.ExpiresAt, r.sealedAt)
}

func precedes(event, t time.Time) bool { return !event.IsZero() && event.Before(t) }
