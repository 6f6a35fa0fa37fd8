// Package requests takes requests for ops and their approvals, standing orders, and new passkeys.
package requests

import (
	"context"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Desk takes requests and signatures; a *request.Desk does. Its errors are
// request.ErrNotFound, a *request.RefusedError or a *request.UnavailableError; any other is the
// service's fault.
type Desk interface {
	Make(ctx context.Context, by request.Caller, a request.Spec) (request.Request, error)
	Approve(ctx context.Context, by request.Caller, n op.Nonce, s request.Signature) (request.Request, error)
	Withdraw(ctx context.Context, by request.Caller, n op.Nonce, reason string) (request.Request, error)
	Keep(ctx context.Context, by request.Caller, guest op.Guest, reason string) (request.Request, error)
	Get(ctx context.Context, by request.Caller, n op.Nonce) (request.Request, error)
	List(ctx context.Context, by request.Caller, q request.Query) (request.Page, error)
	Obstacles(ctx context.Context, r request.Request) op.Obstacles
	InBin(ctx context.Context, by request.Caller) ([]request.Recycled, error)
	UsesBin(ctx context.Context) bool
}

// An OpRequest is a request and its approvals. It never includes signatures: with enough of them, readers
// could submit the writ.
type OpRequest struct {
	Nonce       string    `json:"nonce" doc:"Of the request, and of its op."`
	State       string    `json:"state" enum:"open,submitted,withdrawn,expired" doc:"open: it waits for signatures. submitted: enough have signed, and its op is on record. withdrawn, expired: its op can never run."`
	RequestedBy string    `json:"requested_by" doc:"Who counts as having asked: the owner of the caller that did, or that caller."`
	AskedBy     string    `json:"asked_by" doc:"The caller that asked."`
	ByAgent     bool      `json:"by_agent,omitzero" doc:"The caller is an AI agent, which wrote the reason."`
	MadeAt      time.Time `json:"made_at"`
	After       string    `json:"after,omitempty" doc:"The nonce of the request for the guest's shutdown, which must succeed first."`
	SetAside    string    `json:"set_aside,omitempty" doc:"The name of the guest's stay in the recycle bin, where it waits until its day."`
	SetAsideAt  time.Time `json:"set_aside_at,omitzero" doc:"When the guest was put into the recycle bin. Left out until then."`
	NotBefore   time.Time `json:"not_before" doc:"The op doesn't run earlier."`
	ExpiresAt   time.Time `json:"expires_at" doc:"When the request ends unless it has run: when its document expires, or a day after it was made if its guest only goes into the recycle bin with the first approval."`

	RunsAt     time.Time  `json:"runs_at,omitzero" doc:"When the op runs at the earliest. It is later than not_before if the day has moved. While approvals are missing, it assumes that they are given now."`
	Wait       *GuestWait `json:"wait,omitempty" doc:"Set while this is the newest order of a guest or volume that waits, and in the answer to a withdrawal that has kept the guest."`
	AtOnce     bool       `json:"at_once,omitzero" doc:"It destroys a guest in the recycle bin as soon as it is approved."`
	Replaces   string     `json:"replaces,omitempty" doc:"The request that was the guest's order before this one, and can't run any more."`
	GuestInBin bool       `json:"guest_in_bin,omitzero" doc:"The target is a guest that another request has put into the recycle bin, or belongs to one."`
	KeptAt     time.Time  `json:"kept_at,omitzero" doc:"When the target's guest was last kept, before this was requested."`

	Class  string     `json:"class" doc:"This and the next five members are for lists. Before signing, read them in the document."`
	Target ops.Target `json:"target"`
	Name   string     `json:"name,omitempty" doc:"What the guest must be called for the op to run."`
	Title  string     `json:"title,omitempty" doc:"What a host-call does, in a few words."`
	Reason string     `json:"reason"`
	Role   string     `json:"role" doc:"The role in which people sign."`

	Document       []byte    `json:"document,omitempty" doc:"The payload of the writ, in base64. People sign its DSSE pre-authentication encoding. Left out in lists."`
	DocumentSHA256 string    `json:"document_sha256"`
	Plan           *ops.Plan `json:"plan,omitempty" doc:"What would be lost, as it was when the request was made. The document holds the digest of takes_away, and of nothing else here: compute it from the list that you show. Left out in lists."`

	Obstacles []string `json:"obstacles,omitempty" nullable:"false" doc:"What would stop the operation now, and what to do about it. Only returned for a single open request."`

	Approvals []Approval `json:"approvals" nullable:"false" doc:"The signatures that count."`
	Needed    int        `json:"needed" doc:"How many people must sign."`
	Missing   string     `json:"missing,omitempty" doc:"What is missing until enough have signed, for people."`
	MaySign   []string   `json:"may_sign" nullable:"false" doc:"Whose signature would still help."`

	EndedAt time.Time `json:"ended_at,omitzero"`
	EndedBy string    `json:"ended_by,omitempty" doc:"The caller that withdrew it. Left out if the service did."`
	Why     string    `json:"why,omitempty" doc:"Why it has ended; of an open one, why it does not run yet."`

	Op *RequestedOp `json:"op,omitempty" doc:"How its op stands, of one that is submitted. Left out in lists."`
}

// An Approval is a signature that counts, without the signature.
type Approval struct {
	Person string    `json:"person" doc:"By the name in the policy."`
	Key    string    `json:"key" doc:"The fingerprint of the key."`
	OffWeb bool      `json:"off_web" doc:"It was not made in a browser."`
	At     time.Time `json:"at"`
	By     string    `json:"by" doc:"The caller that handed it in."`
}

// A RequestedOp is what a submission of the same writ would be answered with now: one of the
// two.
type RequestedOp struct {
	Answer  *ops.Answer    `json:"answer,omitempty"`
	Problem *route.Problem `json:"problem,omitempty"`
}

// An OpRequestList is one page of requests.
type OpRequestList struct {
	Requests []OpRequest `json:"requests" nullable:"false" doc:"The open ones first, and the newest first."`
	Next     string      `json:"next,omitempty" doc:"The cursor for the page that follows; left out at the end. A page with a next may have few requests, even none."`
}

// requestItem shows a request as lists do.
func requestItem(r *request.Request) OpRequest {
	v := OpRequest{
		Nonce: string(r.Nonce), State: string(r.State), RequestedBy: r.RequestedBy, AskedBy: r.AskedBy, ByAgent: r.ByAgent,
		MadeAt: r.MadeAt.UTC(), After: string(r.After), SetAside: string(r.SetAside), NotBefore: r.NotBefore.UTC(), ExpiresAt: r.ExpiresAt.UTC(), DocumentSHA256: op.DigestOf(r.Document).String(),
		Approvals: make([]Approval, 0, len(r.Approvals)), Needed: r.Needed, Missing: r.Missing, MaySign: append([]string{}, r.MaySign...),
		EndedBy: r.EndedBy, Why: r.Why,
		RunsAt: r.RunsAt.UTC(), Wait: waitOf(r.Wait), AtOnce: r.AtOnce, Replaces: string(r.Replaces), GuestInBin: r.GuestInBin, KeptAt: r.KeptAt.UTC(),
	}
	if !r.EndedAt.IsZero() {
		v.EndedAt = r.EndedAt.UTC()
	}
	if !r.Since.IsZero() {
		v.SetAsideAt = r.Since.UTC()
	}
	for _, a := range r.Approvals {
		a.At = a.At.UTC()
		v.Approvals = append(v.Approvals, Approval(a))
	}
	// The desk has made the document, so it can be read.
	if raw, err := signedop.Assemble(r.Document); err == nil {
		if u, err := signedop.Parse(raw); err == nil {
			d := u.UnverifiedDocument()
			v.Class, v.Target, v.Name, v.Reason, v.Role = string(d.Class), ops.TargetOf(d.Target), d.Expect.Name, d.Reason, d.Role
			v.Title = d.Params.CallTitle()
		}
	}
	return v
}

// showRequest returns a whole request, with the state of its op.
func (a *api) showRequest(ctx context.Context, r *request.Request) OpRequest {
	v, plan := requestItem(r), ops.PlanOf(r.Plan)
	v.Document, v.Plan = r.Document, &plan
	if r.State == request.StateSubmitted {
		v.Op = a.requestedOp(ctx, r.Nonce)
	}
	return v
}

// requestedOp returns the state of an op without waiting.
func (a *api) requestedOp(ctx context.Context, n op.Nonce) *RequestedOp {
	now, cancel := context.WithCancel(ctx)
	cancel()
	ans := a.engine.Wait(now, n)
	if _, body, p := ops.Result(ans); p == nil {
		return &RequestedOp{Answer: &body}
	}
	return &RequestedOp{Problem: ops.Refusal(ans)}
}
