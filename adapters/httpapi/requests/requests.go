// Package requests has the routes for requests and their approvals, standing orders, and new passkeys.
package requests

import (
	"context"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A Desk accepts requests and signatures. *request.Desk implements it. Any error other than request.ErrNotFound, a
// *request.RefusedError or a *request.UnavailableError is internal.
type Desk interface {
	Orders
	Make(ctx context.Context, by request.Caller, a request.Spec) (request.Request, error)
	Approve(ctx context.Context, by request.Caller, n op.Nonce, s request.Signature) (request.Request, error)
	Withdraw(ctx context.Context, by request.Caller, n op.Nonce, reason string) (request.Request, error)
	Keep(ctx context.Context, by request.Caller, guest op.Guest, reason string) (request.Request, error)
	KeepGuestOf(ctx context.Context, by request.Caller, order op.Nonce, guest op.Guest, reason string) (request.Request, error)
	Get(ctx context.Context, by request.Caller, n op.Nonce) (request.Request, error)
	List(ctx context.Context, by request.Caller, q request.Query) (request.Page, error)
	Obstacles(ctx context.Context, r request.Request) op.Obstacles
	Objections(ctx context.Context, by request.Caller, r request.Request) ([]*request.No, error)
	LastBackupWarning(ctx context.Context, r request.Request) *op.Warning
	UpdateAndListBin(ctx context.Context, by request.Caller) (all []request.Recycled, unreadable int, err error)
	ListComing(ctx context.Context, by request.Caller) ([]request.Coming, error)
	UsesBin(ctx context.Context) bool
}

// An OpRequest is a request and its approvals. It never includes signatures: with enough of them, readers
// could submit the writ.
type OpRequest struct {
	Nonce       string    `json:"nonce" doc:"The nonce of the request and of its operation."`
	State       string    `json:"state" enum:"open,submitted,withdrawn,expired" doc:"open: the request is waiting for signatures. submitted: enough people have signed, and the operation is recorded. withdrawn, expired: the operation can never run."`
	RequestedBy string    `json:"requested_by" doc:"The requester: the caller's owner, or the caller itself if it has none."`
	AskedBy     string    `json:"asked_by" doc:"The caller that made the request."`
	ByAgent     bool      `json:"by_agent,omitzero" doc:"The caller is an AI agent, which wrote the reason."`
	MadeAt      time.Time `json:"made_at"`
	After       string    `json:"after,omitempty" doc:"The nonce of the request for the guest's shutdown, which must succeed first."`
	SetAside    string    `json:"set_aside,omitempty" doc:"The id of the guest's stay in the recycle bin, where it waits until its day."`
	SetAsideAt  time.Time `json:"set_aside_at,omitzero" doc:"When the guest entered the recycle bin. Omitted until then."`
	NotBefore   time.Time `json:"not_before" doc:"The operation doesn't run before this time."`
	ExpiresAt   time.Time `json:"expires_at" doc:"When the request expires unless it has run. This is when its document expires, or a day after the request was made if its guest only enters the recycle bin with the first approval."`

	Origin ops.RequestOrigin `json:"origin,omitzero" doc:"Where the request came from."`

	StoppedOrders    int               `json:"stopped_orders,omitzero" doc:"Only in the response to a keep: how many orders it has stopped, including this one."`
	StoppedRotations []StoppedRotation `json:"stopped_rotations,omitempty" nullable:"false" doc:"Only in the response to a keep: the tools that can no longer delete the guest's snapshots."`
	StoppedTool      *StoppedTool      `json:"stopped_tool,omitempty" doc:"Only in the response to a keep: the tool that had removed the guest. It now needs approval to remove, stop or reboot it."`

	Suspended         []SuspendedOrder `json:"suspended_standing_orders,omitempty" nullable:"false" doc:"Only in the response to a keep: the standing orders that no longer cover the guest. It may include some that never did, such as those for a tool's own guests."`
	CallNeedsApproval bool             `json:"call_needs_approval,omitzero" doc:"Only in the response to a decline of a call at the gateway: for 30 days, no standing order covers a repeat of that call."`

	RunsAt     time.Time  `json:"runs_at,omitzero" doc:"The earliest time at which the operation runs. It is later than not_before if the day has moved. While approvals are missing, it assumes that they are given now."`
	Wait       *GuestWait `json:"wait,omitempty" doc:"Set while this is the newest order for a waiting guest or volume, and in the response to a withdrawal that kept the guest."`
	AtOnce     bool       `json:"at_once,omitzero" doc:"The request destroys a guest in the recycle bin as soon as it is approved."`
	NoUndo     bool       `json:"no_undo,omitzero" doc:"The operation destroys data that doesn't wait in the recycle bin first."`
	Replaces   string     `json:"replaces,omitempty" doc:"The nonce of the request that this one replaced. That request can no longer run, and its approvals are dropped."`
	GuestInBin bool       `json:"guest_in_bin,omitzero" doc:"The target is a guest that another request has put into the recycle bin, or belongs to one."`
	GuestWaits bool       `json:"guest_waits,omitzero" doc:"The target is a guest that waits for the day of another request outside the recycle bin, or belongs to one."`
	KeptAt     time.Time  `json:"kept_at,omitzero" doc:"When the target's guest was last kept before this request."`

	Objections    []LastNo `json:"objections,omitempty" nullable:"false" doc:"The open objections that the caller may read, one for each person and reason: keeps of this guest, and declines of the same operation. Each person's newest comes first. A keep by writ itself comes last. Only GET of one open request returns them."`
	LastNo        *LastNo  `json:"last_no,omitempty" doc:"The first entry of objections."`
	LastNoUnknown bool     `json:"last_no_unknown,omitzero" doc:"The earlier orders couldn't all be read, so objections and last_no may be missing or outdated."`

	Class  string     `json:"class" doc:"This member and the next five are for display in lists. Before signing, read their values from the document."`
	Target ops.Target `json:"target"`
	Name   string     `json:"name,omitempty" doc:"The name that the guest must have for the operation to run."`
	Title  string     `json:"title,omitempty" doc:"What a host-call does, in a few words."`
	Reason string     `json:"reason"`
	Role   string     `json:"role" doc:"The role in which people sign."`

	Document       []byte    `json:"document,omitempty" doc:"The payload of the writ, in base64. Its schema is Document. People sign its DSSE pre-authentication encoding. Omitted in lists."`
	DocumentSHA256 string    `json:"document_sha256"`
	Plan           *ops.Plan `json:"plan,omitempty" doc:"What would be lost, as of when the request was made. The document holds only the digest of takes_away, so compute that digest from the list that you display. Omitted in lists."`

	Obstacles []string `json:"obstacles,omitempty" nullable:"false" doc:"What would stop the operation now, and what to do about it. Only returned for a single open request."`

	Unchecked *ops.PlanWarning `json:"unchecked,omitempty" doc:"Set if the host couldn't be read, so the operation may run once people sign. Show it in place of obstacles, which then only holds the error."`

	LastBackup *ops.PlanWarning `json:"last_backup,omitempty" doc:"Set if this and the other requested deletions leave an existing guest no backup that is proven to be its. Only GET of one open request returns it."`

	Standing *UnderStanding `json:"standing,omitempty" doc:"Set if the guest was removed under a standing order with undo. The request then takes no approvals."`

	Approvals []Approval `json:"approvals" nullable:"false" doc:"The signatures that count."`
	Needed    int        `json:"needed" doc:"How many people must sign."`
	Missing   string     `json:"missing,omitempty" doc:"Which signatures are missing, for people."`
	MaySign   []string   `json:"may_sign" nullable:"false" doc:"The people whose signature would count toward the quorum."`

	EndedAt time.Time `json:"ended_at,omitzero"`
	EndedBy string    `json:"ended_by,omitempty" doc:"The caller that withdrew the request. Omitted if the service did."`
	Why     string    `json:"why,omitempty" doc:"Why the request has ended, or why an open request hasn't run yet."`

	Op *RequestedOp `json:"op,omitempty" doc:"The state of the operation, once the request is submitted. Omitted in lists."`

	Status *request.Status `json:"status,omitempty" doc:"The status of the whole order. It is marked as incomplete if a part can't be read."`

	GuestEntering    bool `json:"guest_entering,omitzero" doc:"The guest of guest_in_bin is only on its way into the recycle bin, and may still be running."`
	UnknownRequester bool `json:"unknown_requester,omitzero" doc:"The role demands a second person, but the requester's login matches no one in the policy. So the requester's own approval would count."`
}

// A LastNo is an earlier decline or keep.
type LastNo struct {
	Outcome string    `json:"outcome" enum:"declined,kept"`
	By      string    `json:"by,omitempty" doc:"The caller. Omitted if writ kept the guest because it was in use again."`
	At      time.Time `json:"at"`
	Reason  string    `json:"reason"`
}

func (a *api) addObjections(ctx context.Context, v *OpRequest, r request.Request) {
	all, err := a.desk.Objections(ctx, requester(ctx), r)
	v.LastNoUnknown = err != nil
	for _, no := range all {
		outcome := request.OutcomeDeclined
		if no.Kept {
			outcome = request.OutcomeKept
		}
		v.Objections = append(v.Objections, LastNo{Outcome: string(outcome), By: no.By, At: no.At.UTC(), Reason: no.Reason})
	}
	if len(all) > 0 {
		v.LastNo = &v.Objections[0]
	}
}

// An Approval describes a valid signature, without its bytes.
type Approval struct {
	Person string    `json:"person" doc:"The signer's name in the policy."`
	Key    string    `json:"key" doc:"The fingerprint of the key."`
	OffWeb bool      `json:"off_web" doc:"The signature was not made in a browser."`
	At     time.Time `json:"at"`
	By     string    `json:"by" doc:"The caller that submitted the signature."`
}

// A RequestedOp is the response that submitting the same writ would get now. Exactly one field is set.
type RequestedOp struct {
	Answer  *ops.Answer    `json:"answer,omitempty"`
	Problem *route.Problem `json:"problem,omitempty"`
}

// An OpRequestList is one page of requests.
type OpRequestList struct {
	Requests []OpRequest `json:"requests" nullable:"false" doc:"Open requests first, then newest first."`
	Next     string      `json:"next,omitempty" doc:"The cursor for the next page. Omitted on the last page. Earlier pages may also have few requests, or none."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer lacks, and why, in sentences. Omitted if it lacks nothing."`
}

// requestItem converts a request to its form in lists.
func requestItem(r *request.Request) OpRequest {
	v := OpRequest{
		Nonce: string(r.Nonce), State: string(r.State), RequestedBy: r.RequestedBy, AskedBy: r.AskedBy, ByAgent: r.ByAgent,
		MadeAt: r.MadeAt.UTC(), After: string(r.After), SetAside: string(r.SetAside), NotBefore: r.NotBefore.UTC(),
		ExpiresAt:      r.ExpiresAt.UTC(),
		Origin:         ops.OriginOf(r.Origin),
		DocumentSHA256: op.DigestOf(r.Document).String(),
		Approvals:      make([]Approval, 0, len(r.Approvals)), Needed: r.Needed, Missing: r.Missing,
		MaySign: append([]string{}, r.MaySign...),
		EndedBy: r.EndedBy, Why: r.Why, Status: r.Status,
		RunsAt: r.RunsAt.UTC(), Wait: waitOf(r.Wait), AtOnce: r.AtOnce, Replaces: string(r.Replaces),
		GuestEntering: r.GuestEntering, UnknownRequester: r.UnknownRequester,
		GuestInBin: r.GuestInBin, GuestWaits: r.GuestWaits, KeptAt: r.KeptAt.UTC(), Standing: standingOf(r),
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

	if s := r.Status; s != nil && r.Document == nil { // a call or an op that was declined
		v.Class, v.Target, v.Name, v.Role, v.DocumentSHA256 = string(s.Class), ops.TargetOf(s.Target), s.Name, s.Role, ""
	}

	// The desk wrote the document, so it parses.
	if d, err := request.ParseDocument(r.Document); err == nil {
		v.Class = string(d.Class)
		v.Target = ops.TargetOf(d.Target)
		v.Name = d.Expect.Name
		v.Reason = d.Reason
		v.Role = d.Role
		v.Title, v.NoUndo = d.Params.CallTitle(), request.HasNoUndo(d)
	}
	return v
}

// showRequest returns a whole request, with the state of its op.
func (a *api) showRequest(ctx context.Context, r *request.Request) OpRequest {
	v, plan := requestItem(r), ops.PlanOf(r.Plan)
	if r.Document != nil {
		v.Document, v.Plan = r.Document, &plan
	}
	if r.State == request.StateSubmitted {
		v.Op = a.requestedOp(ctx, r.Nonce)
		if p := v.Op.Problem; p != nil && r.OrderStatus().MayHaveRun {
			p.MayHaveRun, p.Detail = true, request.MayHaveRunDetail
		}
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

// KnownObstacles returns the obstacles that the host has shown. A failed read isn't one: see Unchecked.
func (r *OpRequest) KnownObstacles() []string {
	if r.Unchecked != nil {
		return nil
	}
	return r.Obstacles
}

func (r *OpRequest) setObstacles(of request.Request, found op.Obstacles) {
	r.Obstacles = found.Strings()
	if warning := request.Unchecked(of, found); warning != nil {
		r.Unchecked = new(ops.PlanWarning(*warning))
	}
}
