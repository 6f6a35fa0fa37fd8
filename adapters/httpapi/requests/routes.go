package requests

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// requestTimeout bounds each of these ways to the record: the host is read for a new request,
// and the op is claimed with the last signature.
const requestTimeout = 2 * time.Minute

type askInput struct {
	Key  string `header:"Idempotency-Key" maxLength:"130" doc:"Any text of the caller's choice, in double quotes. Repeating the request with the same key returns the first one and makes no other, at any time later. With the key of another request it is refused."`
	Body struct {
		Intent   askedIntent `json:"intent" doc:"What is asked for."`
		Reason   string      `json:"reason" minLength:"1" maxLength:"1024" doc:"Why, in one line. People read it before they sign, and it goes on record."`
		Role     string      `json:"role,omitempty" maxLength:"255" doc:"The role in which people are to sign. Left out: the one by which the fewest people can order it."`
		ValidFor string      `json:"valid_for,omitempty" maxLength:"16" example:"8h" doc:"How long people have to sign, and the op to begin: such as 8h or 2d. Left out: as long as the role allows, and a day at most, or a week if a guest waits."`
		In       string      `json:"in,omitempty" maxLength:"16" example:"14d" doc:"How long the op waits before it may run, even if it is approved earlier. valid_for begins then. Withdrawing the request keeps the target."`
		AtOnce   bool        `json:"at_once,omitempty" doc:"guest-destroy: don't put the guest into the recycle bin first; if it is there, don't wait for its day. The policy must allow that."`
		SetAside string      `json:"set_aside,omitempty" maxLength:"32" doc:"guest-destroy: refuse the request unless the guest is still in the recycle bin, under this set_aside."`
		ShutDown bool        `json:"shut_down,omitempty" doc:"If the guest is running, also request its shutdown, with the parameters timeout and force_stop. The op runs once that has succeeded. Both need signatures: after names the request for the shutdown."`
		Strict   bool        `json:"strict,omitempty" doc:"Any change to the guest's configuration voids the order, too."`
	}
}

// An askedIntent is an intent of which the service finds out where the guest is.
type askedIntent struct {
	Class  string          `json:"class" maxLength:"64" example:"guest-destroy" doc:"The class of the op."`
	Target askedTarget     `json:"target"`
	Params *ops.ParamsBody `json:"params,omitempty"`
}

// askedTarget has the fields of ops.TargetBody, so that one can be made of the other.
type askedTarget struct {
	Node   string         `json:"node,omitempty" maxLength:"63" example:"pve1" doc:"Of a guest it may be left out."`
	Guest  *ops.GuestBody `json:"guest,omitempty" doc:"Of classes that act on a guest."`
	Volume string         `json:"volume,omitempty" maxLength:"255" example:"local-lvm:vm-105-disk-1" doc:"volume-delete, backup-delete: the id of the volume or backup."`
	Pool   *ops.PoolBody  `json:"pool,omitempty" doc:"storage-wipe: the pool that is taken down."`
	Disk   string         `json:"disk,omitempty" maxLength:"64" example:"/dev/sdb" doc:"storage-wipe: the disk that is wiped."`
}

type requestsInput struct {
	route.Query

	State  string `query:"state" enum:"open,submitted,withdrawn,expired" doc:"Only requests in this state."`
	Limit  int    `query:"limit" minimum:"1" maximum:"200" default:"50" doc:"The most requests in the answer."`
	Cursor string `query:"cursor" maxLength:"160" doc:"The next of the answer before."`
}

type signatureInput struct {
	Nonce string `path:"nonce" maxLength:"128" doc:"The nonce, whole."`
	Body  struct {
		Key       string `json:"key" minLength:"1" maxLength:"64" example:"SHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq2t3w5u0pDd9yTg1O1jA" doc:"The fingerprint of the key that made the signature."`
		Signature string `json:"signature" minLength:"1" maxLength:"8192" doc:"The signature in standard base64: of OpenSSH what stands between the first and the last line of its file. Line ends in it do not matter."`
		Batch     string `json:"batch,omitempty" maxLength:"11000" doc:"If the signature is for several requests: the list that was signed, in standard base64. Send it with the signature to each of these requests."`
	}
}

type withdrawInput struct {
	Nonce string `path:"nonce" maxLength:"128" doc:"The nonce, whole."`
	Body  struct {
		Reason string `json:"reason" minLength:"1" maxLength:"1024" doc:"Why. People and auditors will read it."`
	}
}

type (
	requestOutput      struct{ Body OpRequest }
	requestsListOutput struct{ Body OpRequestList }
)

type api struct {
	*route.Routes

	desk   Desk
	engine Engine
}

// An Engine knows how the ops of requests stand.
type Engine interface {
	Wait(ctx context.Context, n op.Nonce) job.Answer
}

// Register adds the operations.
func Register(routes *route.Routes, desk Desk, engine Engine) {
	a := &api{Routes: routes, desk: desk, engine: engine}
	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "make-request", Path: "/v1/requests", Summary: "Request an operation", DefaultStatus: http.StatusCreated,
		Description: "The service reads the target, writes the order, and submits it once enough people have signed it. " +
			"The caller counts as the requester. If the response is lost, repeat the request with the same Idempotency-Key. Without a key, repeating it makes another one.",
	}, map[int]string{201: "The request."}, map[int]string{
		403: "The policy doesn't allow the operation, or the caller lacks the scope.",
		412: "The target is not there, or can't be ordered as it is. Nothing was asked for.",
		422: "The request is out of form, or asks for what can't be.",
		429: "Too many requests are open, or the caller asks too often. Nothing was asked for.",
	}, route.ScopeRequest, route.ScopeAgent), a.makeRequest)
	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "sign-request", Path: "/v1/requests/{nonce}/signatures", Summary: "Sign a request",
		Description: "The service checks the signature at once, and submits the operation with the last one that it needs. Repeating this is safe. " +
			"Sign the DSSE pre-authentication encoding of the document, which writ cosign --pae prints. " +
			"One signature can approve up to 100 requests: sign the list of their digests, {\"documents\":[…],\"version\":1} in ascending order, of the type application/vnd.writ.batch.v1+json.",
	}, map[int]string{200: "The request; the signature is on record."}, map[int]string{
		403: "The signature does not count, with the reason, such as self-approval; or the caller lacks the scope.",
		404: "There is no such request.",
		409: "The request takes no more signatures, or this person has signed already.",
	}, route.ScopeSubmit), a.signRequest)
	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "withdraw-request", Path: "/v1/requests/{nonce}/withdraw", Summary: "Withdraw or decline a request",
		Description: "Its operation can then never run. If it has made a guest wait, the guest is kept. Holders of its role need the scope submit, and others than the requester the scope void. Repeating this is safe.",
	}, map[int]string{200: "The request, withdrawn."}, map[int]string{
		403: "The caller is neither the requester nor a holder of the role, and lacks the scope void.",
		404: "There is no such request, or the caller may not see it.",
		409: "Too late: its op is on record, or the request has expired.",
	}, route.ScopeRequest, route.ScopeAgent, route.ScopeVoid, route.ScopeSubmit), a.withdrawRequest)
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-requests", Path: "/v1/requests", Summary: "List requests, open ones first",
		Description: "With only the scope request, callers see their own requests and those made for them. With agent, they see their own.",
	}, OpRequestList{}, "A page of requests.", nil, route.ScopeRead, route.ScopeRequest, route.ScopeAgent), a.listRequests)
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-bin", Path: "/v1/bin", Summary: "List the guests in the recycle bin",
		Description: "Guests come there if the policy says undo, and are destroyed on their day. With only the scope request, callers see those of their own requests.",
	}, RecycledList{}, "The guests.", nil, route.ScopeRead, route.ScopeRequest), a.listBin)
	huma.Register(a.API, a.changes(huma.Operation{
		OperationID: "keep-guest", Path: "/v1/bin/{type}/{vmid}/keep", Summary: "Keep a guest that waits",
		Description: "No earlier order can take data from the guest any more. Others than the requester need the scope void. Repeating this is safe.",
	}, map[int]string{200: "The request that was the guest's order. While wait.state is leaving, the guest still has the marks of the recycle bin."}, map[int]string{
		403: "The caller isn't the requester and lacks the scope void.",
		404: "The guest has never waited, or the caller may not see its request.",
		409: "Too late: its op has begun, or has run.",
		412: "The guest was destroyed outside writ.",
	}, route.ScopeRequest, route.ScopeVoid), a.keepGuest)
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-request", Path: "/v1/requests/{nonce}", Summary: "Show a request with the document to sign",
		Description: "With only the scope request, callers see those in their list.",
	}, OpRequest{}, "The request.", map[int]string{
		404: "There is no such request, or the caller may not see it.",
	}, route.ScopeRead, route.ScopeRequest, route.ScopeAgent), a.getRequest)
}

// changes completes an operation that changes a request.
func (a *api) changes(o huma.Operation, ok, errors map[int]string, scopes ...route.Scope) huma.Operation {
	all := map[int]string{
		503: "Ledger or host can't be reached, this instance does not lead, or the service is stopping. The detail says whether something is possibly on record.",
	}
	maps.Copy(all, errors)
	return a.Post(o, OpRequest{}, ok, all, scopes...)
}

// requester is the caller as the desk knows them.
func requester(ctx context.Context) request.Caller {
	c := route.CallerFrom(ctx)
	return request.Caller{Name: c.Name, Owner: c.Owner, ReadsAll: c.May(route.ScopeRead), Voids: c.May(route.ScopeVoid), Approves: c.May(route.ScopeSubmit), Agent: c.IsAgent()}
}

func (a *api) makeRequest(ctx context.Context, in *askInput) (*requestOutput, error) {
	if p := route.CallerFrom(ctx).CheckRequester(); p != nil {
		return nil, p
	}
	asked := request.Spec{
		Intent: ops.IntentBody{Class: in.Body.Intent.Class, Target: ops.TargetBody(in.Body.Intent.Target), Params: in.Body.Intent.Params}.Op(),
		Reason: in.Body.Reason, Role: in.Body.Role, Strict: in.Body.Strict, ShutDown: in.Body.ShutDown, AtOnce: in.Body.AtOnce,
		SetAside: op.Nonce(in.Body.SetAside),
	}
	if in.Body.ValidFor != "" {
		var err error
		if asked.ValidFor, err = text.ParseDuration(in.Body.ValidFor); err != nil || asked.ValidFor < time.Second {
			return nil, route.InvalidField("body.valid_for", errors.New("not a time such as 8h or 2d"))
		}
	}
	if in.Body.In != "" {
		var err error
		if asked.In, err = text.ParseDuration(in.Body.In); err != nil || asked.In < time.Second {
			return nil, route.InvalidField("body.in", errors.New("not a time such as 12h or 14d"))
		}
	}
	if in.Key != "" {
		var p *route.Problem
		if asked.Nonce, asked.Call, p = keyed(route.CallerFrom(ctx), in.Key, in.Body); p != nil {
			return nil, p
		}
	}
	r, p := a.changeRequest(ctx, func(ctx context.Context) (request.Request, error) {
		return a.desk.Make(ctx, requester(ctx), asked)
	})
	if p != nil {
		return nil, p
	}
	if r.State == string(request.StateOpen) {
		r.Obstacles = r.Plan.Obstacles // just read
	}
	return &requestOutput{Body: r}, nil
}

func (a *api) signRequest(ctx context.Context, in *signatureInput) (*requestOutput, error) {
	n, p := route.ParseNonce(in.Nonce)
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
	r, p := a.changeRequest(ctx, func(ctx context.Context) (request.Request, error) {
		return a.desk.Approve(ctx, requester(ctx), n, request.Signature{Key: in.Body.Key, Signature: sig, Batch: batch})
	})
	if p != nil {
		return nil, p
	}
	return &requestOutput{Body: r}, nil
}

func (a *api) withdrawRequest(ctx context.Context, in *withdrawInput) (*requestOutput, error) {
	n, p := route.ParseNonce(in.Nonce)
	if p != nil {
		return nil, p
	}
	r, p := a.changeRequest(ctx, func(ctx context.Context) (request.Request, error) {
		return a.desk.Withdraw(ctx, requester(ctx), n, in.Body.Reason)
	})
	if p != nil {
		return nil, p
	}
	return &requestOutput{Body: r}, nil
}

// changeRequest does what changes a request, unless the service is stopping.
func (a *api) changeRequest(ctx context.Context, change func(context.Context) (request.Request, error)) (OpRequest, *route.Problem) {
	if a.Stopping.Err() != nil {
		return OpRequest{}, route.NewProblem(http.StatusServiceUnavailable, route.Stopping, "the service is stopping; nothing was done")
	}
	bounded, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := change(bounded)
	if err != nil {
		return OpRequest{}, a.requestProblem(ctx, err)
	}
	return a.showRequest(ctx, &r), nil
}

func (a *api) listRequests(ctx context.Context, in *requestsInput) (*requestsListOutput, error) {
	page, err := a.desk.List(ctx, requester(ctx), request.Query{State: request.State(in.State), After: in.Cursor, Limit: in.Limit})
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	out := &requestsListOutput{Body: OpRequestList{Requests: make([]OpRequest, 0, len(page.Requests)), Next: page.Next}}
	for i := range page.Requests {
		out.Body.Requests = append(out.Body.Requests, requestItem(&page.Requests[i]))
	}
	return out, nil
}

func (a *api) getRequest(ctx context.Context, in *route.NonceInput) (*requestOutput, error) {
	n, p := route.ParseNonce(in.Nonce)
	if p != nil {
		return nil, p
	}
	r, err := a.desk.Get(ctx, requester(ctx), n)
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	v := a.showRequest(ctx, &r)
	if r.State == request.StateOpen {
		v.Obstacles = a.desk.Obstacles(ctx, r).Strings()
	}
	return &requestOutput{Body: v}, nil
}
