package requests

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// requestTimeout is the timeout for changing a request. It allows for reading the host for a new request, and for claiming the
// op after the last signature.
const requestTimeout = 2 * time.Minute

type askInput struct {
	Key  string `header:"Idempotency-Key" maxLength:"130" doc:"Any text that the caller chooses, in double quotes. Repeating a request with the same key returns the original request, however much later. Reusing the key for a different request is refused."`
	Body struct {
		Intent   askedIntent `json:"intent" doc:"The operation to request."`
		Reason   string      `json:"reason" minLength:"1" maxLength:"1024" doc:"The reason, in one line. Approvers read it before they sign, and it is recorded."`
		Role     string      `json:"role,omitempty" maxLength:"255" doc:"The role in which people must sign. Default: the role that needs the fewest signatures."`
		ValidFor string      `json:"valid_for,omitempty" maxLength:"16" example:"8h" doc:"The time within which people must sign and the operation must begin, such as 8h or 2d. Default: as long as the role allows, but at most a day, or a week if a guest waits."`
		In       string      `json:"in,omitempty" maxLength:"16" example:"14d" doc:"How long the operation waits before it may run, even if it is approved earlier. valid_for starts after the wait. Withdrawing the request keeps the target."`
		AtOnce   bool        `json:"at_once,omitempty" doc:"guest-destroy: don't put the guest into the recycle bin first; if it is there, don't wait for its day. The policy must allow that."`
		SetAside string      `json:"set_aside,omitempty" maxLength:"32" doc:"guest-destroy: refuse the request unless the guest is still in the recycle bin, under this set_aside."`
		ShutDown bool        `json:"shut_down,omitempty" doc:"If the guest is running, also request its shutdown, with the parameters timeout and force_stop. The operation runs once the shutdown has succeeded. Both need signatures; the member after names the request for the shutdown."`
		Strict   bool        `json:"strict,omitempty" doc:"Also void the order if the guest's configuration changes in any way."`

		Expect *ExpectedGuest `json:"expect,omitempty" doc:"Refuse the request (another-target) unless the guest has this name and MAC address."`
	}
}

// An askedIntent is an intent that may omit a guest's node.
type askedIntent struct {
	Class  string          `json:"class" maxLength:"64" example:"guest-destroy" doc:"The class of the operation."`
	Target askedTarget     `json:"target"`
	Params *ops.ParamsBody `json:"params,omitempty"`
}

// askedTarget has the same fields as ops.TargetBody, so that it converts to one.
type askedTarget struct {
	Node   string         `json:"node,omitempty" maxLength:"63" example:"pve1" doc:"Optional for guests."`
	Guest  *ops.GuestBody `json:"guest,omitempty" doc:"For classes that act on a guest."`
	Volume string         `json:"volume,omitempty" maxLength:"255" example:"local-lvm:vm-105-disk-1" doc:"volume-delete, backup-delete: the id of the volume or backup."`
	Pool   *ops.PoolBody  `json:"pool,omitempty" doc:"storage-wipe: the pool to remove."`
	Disk   string         `json:"disk,omitempty" maxLength:"64" example:"/dev/sdb" doc:"storage-wipe: the disk to wipe."`
}

type requestsInput struct {
	route.Query

	State  string `query:"state" enum:"open,submitted,withdrawn,expired,waiting,running,stranded,ended,succeeded,failed,kept,declined,replaced,refused,vanished,canceled,entering,due,destroying,leaving,gone" doc:"Only requests with this state, status.phase, status.outcome or wait.state."`
	Guest  string `query:"guest" maxLength:"254" doc:"Only requests for the guest with this name or VMID."`
	ID     string `query:"id" maxLength:"128" doc:"Only requests whose nonce begins with these 8 or more digits."`
	From   string `query:"from" maxLength:"64" doc:"Only requests made at or after this time. It may also be a day such as 2026-11-23, or an age such as 7d."`
	Until  string `query:"until" maxLength:"64" doc:"Only requests made before this time."`
	AtOnce bool   `query:"at_once" doc:"Only requests that destroy a guest in the recycle bin as soon as they are approved."`
	Limit  int    `query:"limit" minimum:"1" maximum:"200" default:"50" doc:"The maximum number of requests to return."`
	Cursor string `query:"cursor" maxLength:"160" doc:"The value of next from the previous page."`
}

type signatureInput struct {
	Nonce string `path:"nonce" maxLength:"128" doc:"The nonce. If the caller may see it on record, any id that writ shows for it is enough."`
	Body  struct {
		Key       string `json:"key" minLength:"1" maxLength:"64" example:"SHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq2t3w5u0pDd9yTg1O1jA" doc:"The fingerprint of the key that made the signature."`
		Signature string `json:"signature" minLength:"1" maxLength:"8192" doc:"The signature in standard base64. For OpenSSH, use the text between the first and last line of the signature file. Line breaks are ignored."`
		Batch     string `json:"batch,omitempty" maxLength:"11000" doc:"If the signature is for several requests: the list that was signed, in standard base64. Send it with the signature to each of these requests."`
	}
}

type withdrawInput struct {
	route.Preference

	Nonce string `path:"nonce" maxLength:"128" doc:"The nonce. If the caller may see it on record, any id that writ shows for it is enough."`
	Body  struct {
		Reason string `json:"reason" minLength:"1" maxLength:"1024" doc:"The reason. It is recorded for people and auditors."`
	}
}

type (
	requestOutput      struct{ Body OpRequest }
	requestsListOutput struct{ Body OpRequestList }
)

type api struct {
	*route.Routes

	desk     Desk
	engine   Engine
	standing StandingDesk // optional
}

// An Engine returns the state of a request's op.
type Engine interface {
	Wait(ctx context.Context, n op.Nonce) job.Answer
	Unresolved() []job.Answer
}

// RegisterWithStanding adds the routes. Unless orders is nil, the response to a keep names the tools that it stops.
func RegisterWithStanding(routes *route.Routes, desk Desk, engine Engine, orders StandingDesk) {
	a := &api{Routes: routes, desk: desk, engine: engine, standing: orders}

	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "make-request", Path: "/v1/requests", Summary: "Request an operation", DefaultStatus: http.StatusCreated,
		Description: "The service reads the target, writes the order, and submits it once enough people have signed it. " +
			"The caller counts as the requester. If the response is lost, retry with the same Idempotency-Key. " +
			"Without a key, a retry creates a second request. " +
			"If the guest already waits, a new request replaces the earlier one, and drops its approvals. " +
			"So one that only repeats the caller's approved request is refused. " +
			"No standing order covers a request. Those only cover calls at the gateway, where the host checks the caller's rights.",
	}, map[int]string{201: "The request."}, map[int]string{
		403: "The policy doesn't allow the operation, or the caller lacks the scope.",
		412: "The target doesn't exist, its state doesn't allow the operation, or an equal request is approved. No request was created.",
		422: "The request is invalid.",
		429: "Too many requests are open, or the caller exceeded its rate limit. No request was created.",
	}, route.ScopeRequest, route.ScopeAgent), a.makeRequest)

	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "sign-request", Path: "/v1/requests/{nonce}/signatures", Summary: "Sign a request",
		Description: "The service checks the signature immediately, " +
			"and submits the operation after the last required signature. It is safe to retry. " +
			"Sign the DSSE pre-authentication encoding of the document, which writ cosign --pae prints. " +
			"One signature can approve up to 100 requests: " +
			"sign the list of their digests, {\"documents\":[…],\"version\":1} in ascending order, " +
			"of the type application/vnd.writ.batch.v1+json.",
	}, map[int]string{200: "The request, with the signature recorded."}, map[int]string{
		403: "The signature doesn't count (see reason, such as self-approval), or the caller lacks the scope.",
		404: "There is no such request.",
		409: "The request no longer accepts signatures, or this person has already signed.",
	}, route.ScopeSubmit), a.signRequest)

	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "withdraw-request", Path: "/v1/requests/{nonce}/withdraw", Summary: "Withdraw or decline a request",
		Description: "The operation can then never run. If the request made a guest wait, the guest is kept. " +
			"It also takes a call at the gateway, or an operation that isn't announced yet. The response then has no document. " +
			"Holders of the request's role need the scope submit. " +
			"Other callers, except the requester, need the scope void. It is safe to retry.",
	}, map[int]string{200: "The request, withdrawn."}, map[int]string{
		403: "The caller is neither the requester nor a holder of the role, and lacks the scope void.",
		404: "There is no such request, or the caller may not see it.",
		409: "Too late: the operation is recorded, or the request has expired.",
	}, route.ScopeRequest, route.ScopeAgent, route.ScopeVoid, route.ScopeSubmit), a.withdrawRequest)

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-requests", Path: "/v1/requests", Summary: "List requests, open ones first",
		Description: "With only the scope request, callers see their own requests and those made for them. With agent, they see their own.",
	}, OpRequestList{}, "A page of requests.", nil, route.ScopeRead, route.ScopeRequest, route.ScopeAgent), a.listRequests)

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-bin", Path: "/v1/bin", Summary: "List the guests in the recycle bin",
		Description: "If the policy has undo, guests wait here until their day. " +
			"With only the scope request, callers see the guests of their own requests.",
	}, RecycledList{}, "The guests.", nil, route.ScopeRead, route.ScopeRequest), a.listBin)

	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "keep-guest", Path: "/v1/bin/{type}/{vmid}/keep", Summary: "Keep a guest that waits",
		Description: "Earlier orders can then no longer remove data from the guest. " +
			"If the guest doesn't wait, this declines the orders that could take its data, and returns one of them. " +
			"Callers other than the requester need the scope void. It is safe to retry.",
	}, map[int]string{
		200: "The request that was the guest's order. If another guest has its VMID now, the response describes that guest. " +
			"While wait.state is leaving, the guest still has the marks of the recycle bin.",
	},
		map[int]string{
			403: "The caller isn't the requester and lacks the scope void.",
			404: "The guest has never waited, or the caller may not see its request.",
			409: "Too late: the operation has already begun.",
			412: "The guest was destroyed outside writ, or the guest of the given order is gone.",
		}, route.ScopeRequest, route.ScopeVoid), a.keepGuest)

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-request", Path: "/v1/requests/{nonce}", Summary: "Show a request with the document to sign",
		Description: "With only the scope request, callers can only see the requests in their own list.",
	}, OpRequest{}, "The request.", map[int]string{
		404: "There is no such request, or the caller may not see it.",
	}, route.ScopeRead, route.ScopeRequest, route.ScopeAgent), a.getRequest)
}

// changes completes an operation that changes a request.
func (a *api) changes(o huma.Operation, ok, errors map[int]string, scopes ...route.Scope) huma.Operation {
	all := map[int]string{
		503: "The ledger or the host is unreachable, this instance is not the leader, or the service is stopping. " +
			"The detail says whether anything may have been recorded.",
	}
	maps.Copy(all, errors)
	return a.Post(o, OpRequest{}, ok, all, scopes...)
}

// requester converts the caller to the desk's type.
func requester(ctx context.Context) request.Caller {
	c := route.CallerFrom(ctx)
	return request.Caller{
		Name: c.Name, Owner: c.Owner, ReadsAll: c.May(route.ScopeRead), Voids: c.May(route.ScopeVoid),
		Approves: c.May(route.ScopeSubmit), Agent: c.IsAgent(),
	}
}

// keeper returns the caller of a keep, or of a withdrawal, which can keep a guest.
func keeper(ctx context.Context) request.Caller {
	by := requester(ctx)
	by.Name = route.CallerFrom(ctx).KeeperName()
	return by
}

func (a *api) makeRequest(ctx context.Context, in *askInput) (*requestOutput, error) {
	if p := route.CallerFrom(ctx).CheckRequester(); p != nil {
		return nil, p
	}

	asked := request.Spec{
		Intent: ops.IntentBody{
			Class: in.Body.Intent.Class, Target: ops.TargetBody(in.Body.Intent.Target), Params: in.Body.Intent.Params,
		}.Op(),
		Reason: in.Body.Reason, Role: in.Body.Role, Strict: in.Body.Strict, ShutDown: in.Body.ShutDown, AtOnce: in.Body.AtOnce,
		SetAside: op.Nonce(in.Body.SetAside),
	}
	if in.Body.Expect != nil {
		asked.Means = in.Body.Expect.Mismatch
	}

	if in.Body.ValidFor != "" {
		var err error
		if asked.ValidFor, err = text.ParseDuration(in.Body.ValidFor); err != nil || asked.ValidFor < time.Second {
			return nil, route.InvalidField("body.valid_for", errors.New("not a duration such as 8h or 2d"))
		}
	}
	if in.Body.In != "" {
		var err error
		if asked.In, err = text.ParseDuration(in.Body.In); err != nil || asked.In < time.Second {
			return nil, route.InvalidField("body.in", errors.New("not a duration such as 12h or 14d"))
		}
	}

	if in.Key != "" {
		var p *route.Problem
		if asked.Nonce, asked.Call, p = keyed(route.CallerFrom(ctx), in.Key, in.Body); p != nil {
			return nil, p
		}
	}

	made, err := a.changeRequest(ctx, func(ctx context.Context) (request.Request, error) {
		by := requester(ctx)
		by.Name = route.CallerFrom(ctx).RequesterName()
		return a.desk.Make(ctx, by, asked)
	})
	if err != nil {
		return nil, err
	}

	r := made.Body
	if r.State == string(request.StateOpen) {
		r.Obstacles = r.Plan.Obstacles // just read
	}
	return &requestOutput{Body: r}, nil
}

func (a *api) signRequest(ctx context.Context, in *signatureInput) (*requestOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	sig, err := base64.StdEncoding.Strict().DecodeString(in.Body.Signature)
	if err != nil {
		return nil, route.InvalidField("body.signature", errors.New("not standard base64 with padding"))
	}
	var batch []byte
	if in.Body.Batch != "" {
		if batch, err = base64.StdEncoding.Strict().DecodeString(in.Body.Batch); err != nil {
			return nil, route.InvalidField("body.batch", errors.New("not standard base64 with padding"))
		}
	}
	return a.changeRequest(ctx, func(ctx context.Context) (request.Request, error) {
		return a.desk.Approve(ctx, requester(ctx), n, request.Signature{Key: in.Body.Key, Signature: sig, Batch: batch})
	})
}

func (a *api) withdrawRequest(ctx context.Context, in *withdrawInput) (*requestOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	return a.changeRequest(ctx, func(ctx context.Context) (request.Request, error) {
		by := keeper(ctx)
		by.RecordOnly = in.RecordOnly()
		return a.desk.Withdraw(ctx, by, n, in.Body.Reason)
	})
}

// changeRequest runs a change to a request, unless the service is stopping.
func (a *api) changeRequest(ctx context.Context, change func(context.Context) (request.Request, error)) (*requestOutput, error) {
	if a.Stopping.Err() != nil {
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Stopping, "the service is stopping; nothing was done")
	}
	bounded, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := change(bounded)
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	shown := a.showRequest(ctx, &r)
	shown.StoppedOrders = r.StoppedOrders
	if guest := shown.Target.Guest; guest != nil && shown.OrderStatus().GuestKept() {
		shown.StoppedRotations = a.stoppedRotations(ctx, guest.VMID)
		shown.StoppedTool = a.stoppedTool(ctx, guest.VMID)
		shown.Suspended = a.suspendedOrders(ctx, shown.OrderStatus().Target)
	}
	shown.CallNeedsApproval = suspendsCall(&r)
	return &requestOutput{Body: shown}, nil
}

func (a *api) listRequests(ctx context.Context, in *requestsInput) (*requestsListOutput, error) {
	q := request.Query{State: request.State(in.State), Guest: strings.TrimSpace(in.Guest), After: in.Cursor, Limit: in.Limit}
	q.AtOnce = in.AtOnce
	if !slices.Contains(request.States(), q.State) {
		q.State, q.Status = "", in.State
	}
	var p *route.Problem
	if q.ID, p = a.FilterID(ctx, in.ID); p == nil {
		q.From, q.Until, p = a.ParsePeriod(in.From, in.Until)
	}
	if p != nil {
		return nil, p
	}

	page, err := a.desk.List(ctx, requester(ctx), q)
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	if len(page.Requests) == 0 { // otherwise they were just read from the ledger
		if err := a.CheckLedger(ctx); err != nil {
			return nil, a.Fault(ctx, "list the requests", err)
		}
	}

	out := &requestsListOutput{Body: OpRequestList{Requests: make([]OpRequest, 0, len(page.Requests)), Next: page.Next}}
	for i := range page.Requests {
		out.Body.Requests = append(out.Body.Requests, requestItem(&page.Requests[i]))
	}

	if slices.ContainsFunc(page.Requests, func(r request.Request) bool { return r.OrderStatus().Incomplete }) {
		out.Body.Incomplete = append(out.Body.Incomplete, route.LacksStatus)
	}
	if page.Damaged > 0 {
		out.Body.Incomplete = append(out.Body.Incomplete, "Requests whose records are damaged are left out: run writ audit verify.")
	}
	return out, nil
}

func (a *api) getRequest(ctx context.Context, in *route.NonceInput) (*requestOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	r, err := a.desk.Get(ctx, requester(ctx), n)
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	v := a.showRequest(ctx, &r)
	if r.State == request.StateOpen {
		v.setObstacles(r, a.desk.Obstacles(ctx, r))
		a.addObjections(ctx, &v, r)
		v.LastBackup = (*ops.PlanWarning)(a.desk.LastBackupWarning(ctx, r))
	}
	return &requestOutput{Body: v}, nil
}
