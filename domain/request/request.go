// Package request keeps op documents that wait for signatures.
//
// A caller requests an op, and the service writes the document that orders it. Once enough people have signed the
// document, the service submits it like any other writ. So a request itself permits nothing: the gate checks the
// signatures again.
//
// How a request ends follows only from the record of its op (end.go), so the two can't contradict each other, even after a crash
// between two appends. Withdrawing voids the nonce first, and only succeeds for a waiting guest once its stream shows the keep
// (keep_confirm.go). An interrupted op is tried again with the same signatures until the document expires.
//
// The cache (cache.go) only says when to read a request again. Only the limits on open requests are counted from it, so that a
// flood of requests causes no reads. A request is recorded before its guest's stream names it, so a new leader can find those
// that the stream lacks (order.go).
package request

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A State is the state of a request.
type State string

// The states. Only an open request accepts signatures.
const (
	StateOpen      State = "open"
	StateSubmitted State = "submitted" // its op is on record, under the same nonce
	StateWithdrawn State = "withdrawn" // its op can never run
	StateExpired   State = "expired"
)

// States returns every state.
func States() []State { return []State{StateOpen, StateSubmitted, StateWithdrawn, StateExpired} }

// NoReason is recorded if people keep a guest, or withdraw a request, without saying why.
const NoReason = "no reason given"

// A Caller is a client of the service.
type Caller struct {
	Name string // of the token or certificate
	// Owner is the person for whom the caller acts; empty: the caller itself.
	Owner string
	// HostUser is the owner's name on the host, user@realm, if Owner is unknown.
	HostUser string
	// ReadsAll means that the caller may see all requests.
	ReadsAll bool
	// Voids means that the caller may withdraw all requests.
	Voids bool
	// Approves means that the caller may submit approvals. It may then decline the open requests of its person's roles.
	Approves bool
	// Agent means that the caller is an AI agent. It only sees requests that it has made itself, and may have at most
	// [MaxOpenOfAgent] open ones.
	Agent bool
	// Tool means that the caller is a program behind the gateway, not a person in the host's page.
	Tool bool

	// These only affect Keep and Withdraw.

	// InNameOnly means that the service itself cancels the caller's order: see op.No.Own.
	InNameOnly bool
	// RecordOnly means that the caller doesn't wait for the host: see op.No.RecordOnly.
	RecordOnly bool
}

func (c Caller) no(reason string) op.No {
	return op.No{By: c.Name, Reason: reason, Own: c.InNameOnly, RecordOnly: c.RecordOnly}
}

// owns reports whether a request is the caller's own, or was made in its name.
func (c Caller) owns(h History) bool {
	madeIt := h.Made.AskedBy == c.Name
	inItsName := strings.EqualFold(h.Made.RequestedBy, c.Name) || h.actsFor(c.Name)
	return madeIt || (inItsName && !c.Agent)
}

// mayWithdraw reports whether a caller may end a request.
func (c Caller) mayWithdraw(h History) bool { return c.owns(h) || c.Voids }

// checkWithdraw returns why a caller may not end a request.
func (c Caller) checkWithdraw(h History) error {
	switch may := c.mayWithdraw(h); {
	case !may && !c.ReadsAll:
		return ErrNotFound
	case !may:
		return refused(reasonScopeMissing, "",
			"%s made this request: to withdraw it, use their token, or one with the scope void", h.Made.AskedBy)
	}
	return nil
}

// Requester returns the owner, or else the caller's name.
func (c Caller) Requester() string {
	return cmp.Or(c.Owner, c.Name)
}

// A Spec describes a new request. The service reads the rest from the host.
type Spec struct {
	Intent   op.Intent
	Reason   string
	Role     string        // that people sign for; empty: the one that may order the op
	ValidFor time.Duration // 0: the role's maximum, but at most a day, or a week after a wait
	In       time.Duration // how long the op waits before it may run; ValidFor begins then
	AtOnce   bool          // don't put the guest into the recycle bin first; if it is there, don't wait for its day
	ShutDown bool          // request the guest's shutdown, too, and wait for it
	Strict   bool          // the guest's configuration must not change either

	// CallerReason is what a caller of the gateway claims. It follows Reason, and everything that the desk adds to that.
	CallerReason string

	// SetAside is the stay in the recycle bin that the caller means to end. Empty: the guest needn't be there.
	SetAside op.Nonce

	// Kept means that the caller knows that people have kept the guest, even if it has another identity by now.
	Kept bool

	// AtGateway means that a client has sent the call to the gateway. Only that can lead to a host-call.
	AtGateway bool
	// Origin defaults to FromOther.
	Origin Origin

	// Cover may let a standing order with undo approve the request. nil: people are asked.
	Cover Cover

	// after is the nonce of the guest's shutdown.
	after op.Nonce

	// Nonce is the op's. Repeating the call with the same nonce makes at most one request. Empty: a new one.
	Nonce op.Nonce
	// Call is the digest of the caller's call, if it may repeat that. Another call with the same Nonce is then refused.
	Call op.Digest
	// Means returns why the target that was read isn't the one that the caller means, or an empty string. If Means is nil, any
	// target with that name is accepted.
	Means func(seen op.Observed) string

	look *host.Look // see lookFor
}

// A Signature is a person's approval.
type Signature struct {
	Key       string // fingerprint
	Signature []byte // as in a writ: an SSHSIG blob, or 64 bytes of Ed25519
	Batch     []byte // the signedop.Batch that was signed; nil if the document was
}

// An Approval describes a signature that counts.
type Approval struct {
	Person string
	Key    string
	OffWeb bool
	At     time.Time
	By     string // the caller that submitted it
}

// A Request is a request's present state.
type Request struct {
	// Status is that of the whole order. It is marked as incomplete while one of its streams can't be read.
	Status *Status

	Nonce       op.Nonce
	State       State
	RequestedBy string // see [Caller.Requester]
	AskedBy     string // the caller's name
	Origin      Origin
	ByAgent     bool // the caller is an AI agent, which wrote the reason
	MadeAt      time.Time
	After       op.Nonce  // of the request for the guest's shutdown, which must succeed first; empty if there is none
	SetAside    op.Nonce  // of the guest's stay in the recycle bin; empty if it doesn't go there first
	Since       time.Time // when the guest was put there; zero until then
	NotBefore   time.Time // the op doesn't run earlier
	ExpiresAt   time.Time
	AtOnce      bool // it empties the recycle bin: the guest there is destroyed as soon as this is approved
	// RunsAt is when the op runs at the earliest. While approvals are missing, it assumes that they are given now.
	RunsAt time.Time
	// Wait is set while this is the newest order of a guest or volume that waits.
	Wait *Wait
	// Replaces is the order that the guest had before this one; empty if there was none.
	Replaces op.Nonce
	// GuestInBin means that the target is a guest that another request has put into the recycle bin, or belongs to one.
	GuestInBin bool
	// GuestWaits is the same for a guest that waits outside the recycle bin.
	GuestWaits bool
	// GuestEntering means that the guest of GuestInBin is still on its way into the recycle bin, and may still be running.
	GuestEntering bool
	// UnknownRequester means that the role demands a second person, but the requester's login matches no one in the policy.
	UnknownRequester bool
	// KeptAt is when the target's guest was last kept; zero if it never was.
	KeptAt time.Time
	// Document is exactly what people sign: the payload of the writ.
	Document []byte
	// Plan is what would be lost when the request was made. The document contains its digest, which clients must
	// verify before they show the plan to a signer.
	Plan op.Plan

	// StandingOrder is set if the guest was removed under a standing order with undo. The request then takes no approvals.
	// AskedBy is the order's client, and StandingSigners are the people who signed the order.
	StandingOrder   op.Nonce
	StandingSigners []string

	Approvals []Approval
	// Needed is the number of people who must sign. Missing says in words what is missing.
	Needed  int
	Missing string
	// MaySign are the people whose signature would still help.
	MaySign []string

	EndedAt time.Time // zero while it is open
	EndedBy string    // the caller that withdrew it; empty: the service
	// NoBackup means that a guest in the recycle bin lacks the backup that the policy demands before it is destroyed.
	NoBackup bool
	// Why is the reason for the end. For an open request, it is why the op doesn't run yet.
	Why string
	// StoppedOrders is how many orders a keep has stopped, including this one. Only [Desk.Keep] sets it.
	StoppedOrders int
}

// ErrNotFound means that there is no such request, or that the caller may not see it.
var ErrNotFound = errors.New("there is no such request")

// The errors of a desk.
type (
	// A RefusedError is permanent.
	RefusedError = refusal.RefusedError
	// An UnavailableError is temporary.
	UnavailableError = refusal.UnavailableError
)
