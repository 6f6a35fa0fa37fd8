package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// An Attempt identifies one attempt of an op.
type Attempt struct {
	Nonce  op.Nonce
	Number int // from 1
	Intent op.Intent
	// Earlier are the attempts that this ledger announced before. If the host remembers any other one of this
	// nonce, another copy of the ledger is in use.
	Earlier []int
	// ExpiresAt is when the signed document expires, or earlier. Nothing is launched from then on.
	ExpiresAt time.Time
	// Planned means that a plan is expected, so Observe also returns what the op would remove (op.Observed.Plan).
	Planned bool
	// SignedPlan is the digest of that plan. Observe returns it if only a migration has corrected the sizes of disks, or
	// if a backup server lists the same backup with another size.
	SignedPlan string
	// SignedSizes are the sizes of the volumes in that plan, if they are on record. They only count if they yield its digest.
	SignedSizes map[string]int64
	// SignedDigest is the digest that the document expects of the guest's configuration, if any. Observe sets
	// op.Observed.DigestBeforeUID if the guest has only gained a uid since.
	SignedDigest string
	// OffSince is set if the guest must not have been started since then.
	OffSince time.Time
	// OrderedAt is when people ordered the op; zero if they didn't. A volume without a creation time must be older.
	OrderedAt time.Time
	// SameSince is set if the target is a container whose VMID must not have been destroyed, created or restored since then.
	SameSince time.Time
	// Survey is what was observed of the target and everything around it. With a survey, Observe only takes a
	// last look at the target itself.
	Survey *op.Observed
	// Skip names the reads that Observe leaves out.
	Skip Skip
	// Caller sends a host-call. Without it, Observe doesn't read the old values.
	Caller Caller
	// Delegate, if set, sends the announced request.
	Delegate Delegate
	// AfterToken, if set, runs once the credential is ready. It may take long. After an error, nothing is sent.
	AfterToken func(context.Context) error
	// OnLeaving, if set, runs right before the request is sent, and before it is handed to the Delegate. It returns at once. After an
	// error, nothing is sent.
	OnLeaving func() error
	// BeforeSend, if set, runs when the Delegate calls Handover.Send. After an error, nothing is sent. Launch waits for it to return.
	BeforeSend func(context.Context) error
}

// OrderedAt returns Attempt.OrderedAt for a document. A program orders right before its op runs.
func OrderedAt(doc signedop.Document) time.Time {
	if doc.StandingOrder != "" {
		return time.Time{}
	}
	return doc.OrderedAt()
}

// SameSince returns Attempt.SameSince for a document. Without a uid or a mark, a new container can look exactly like the old one. A
// guest in the recycle bin needs no such check, because its search for starts finds creations and restores too.
func SameSince(doc signedop.Document) time.Time {
	isContainer := doc.Target.Guest != nil && doc.Target.Guest.Type == op.LXC
	if !isContainer || doc.Expect.UID != "" || doc.Expect.WritID != "" || doc.SetAside != "" {
		return time.Time{}
	}
	return OrderedAt(doc)
}

// A TaskSearch is the result of Executor.FindTasks.
type TaskSearch struct {
	// UPIDs are the tasks that this attempt's request can have started.
	UPIDs []string
	// Exact means that the attempt had its own credential, so the tasks are certainly its own.
	Exact bool
	// Complete means that every node that can have run the request has answered, and its history reaches back beyond the
	// announcement. Otherwise, finding no task proves nothing.
	Complete bool
	// Reasons tell people what was read and what is missing.
	Reasons []string
}

// A Fence is the result of Executor.Fence.
type Fence struct {
	// Confirmed means that no request of this attempt can take effect any more, unless the host already has a task for it. Every
	// part of the fence was read back from the host.
	Confirmed bool
	// Gone means that there is no guest of the announced identity.
	Gone bool
	// Digest identifies the guest's configuration behind the fence, if there is one.
	Digest string
	// VoidAt is when the guest's node refused the attempt's token, by that node's clock; zero if unknown.
	VoidAt time.Time
	// Protection is the write by which this fence protected the guest, or the plan of it, which must be
	// recorded before Fence is called again. Nil if the guest was protected otherwise.
	Protection *op.Protection
	// Reasons tell people which parts of the fence stand, and which don't.
	Reasons []string
}

// A Lifting is the result of Executor.LiftFence.
type Lifting struct {
	State  LiftState
	Reason string // for people: what was found, and what is left to do
}

// A LiftState is what became of a fence's protection.
type LiftState uint8

// The states.
const (
	// Lifted: the fence's protection is gone.
	Lifted LiftState = iota + 1
	// LeftToPeople: the guest is protected, possibly by others.
	LeftToPeople
	// NotYet: it is too early.
	NotYet
)

// An OtherCopyError says that the host remembers an attempt that this ledger hasn't announced, so another
// copy of the ledger is or was in use. This process has sent nothing for the attempt, but the other one may
// have.
type OtherCopyError struct{ Why string }

func (e *OtherCopyError) Error() string {
	return fmt.Sprintf("another copy of this ledger may be acting: %s", e.Why)
}

// IsOtherCopy reports whether an error is or wraps an *OtherCopyError.
func IsOtherCopy(err error) bool {
	var o *OtherCopyError
	return errors.As(err, &o)
}
