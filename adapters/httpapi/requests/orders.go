package requests

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// Orders reports the status of orders. *request.Desk implements it.
type Orders interface {
	ops.Orders
	Finder
	Declinable(ctx context.Context, by request.Caller, guest string) ([]request.Status, error)
	Preview(ctx context.Context, other *gate.Policy) ([]request.StatusChange, error)
}

// A Finder completes the short ids that lists show.
type Finder interface {
	WithPrefix(ctx context.Context, prefix string) ([]op.Nonce, error)
}

// An Order is the status of everything under one nonce.
type Order struct {
	request.Status
	Version string `json:"version" doc:"Changes with the status. Pass it as seen to wait for the next change."`

	PayloadSHA256 string `json:"payload_sha256,omitempty" doc:"The digest of the document that this answer is about. Another document can have the same nonce, so compare it with yours. Omitted if none is on record."`
}

// A PolicyPreview says what a policy would do to the waiting orders.
type PolicyPreview struct {
	Orders []request.StatusChange `json:"orders" nullable:"false"`
}

type (
	orderInput struct {
		route.Query
		ID   string `path:"id" maxLength:"128" doc:"The nonce, its first 8 or more digits, or the op_id of an attempt."`
		Wait string `query:"wait" maxLength:"16" example:"30s" doc:"How long to wait until the order has ended or is stranded; at most 5m. After that time, the response has the present status."`
		Seen string `query:"seen" maxLength:"64" doc:"The version of an earlier response. With it, the service waits for the next change instead of the end."`
	}
	previewInput struct {
		Body struct {
			Policy map[string]any `json:"policy" doc:"The policy, with the keys of a policy file."`
		}
	}
	orderOutput   struct{ Body Order }
	previewOutput struct{ Body PolicyPreview }
)

type ordersAPI struct {
	api
	orders  Orders
	finders []Finder
	waiters chan struct{} // semaphore
}

const (
	// A status also changes with the time, without any event. So a waiting call reads it again, less and less often.
	firstPoll = 50 * time.Millisecond
	lastPoll  = time.Second
	// maxWaiters leaves room for other calls, such as a keep.
	maxWaiters = 100
	// maxIDLength is that of the longest nonce.
	maxIDLength = 128
)

// RegisterOrders adds the routes for the status of orders. Unless list is nil, ops without a request have short ids, too.
func RegisterOrders(routes *route.Routes, orders Orders, list Finder) {
	a := &ordersAPI{api: api{Routes: routes}, orders: orders, finders: []Finder{orders}, waiters: make(chan struct{}, maxWaiters)}
	if list != nil {
		a.finders = append(a.finders, list)
	}

	routes.WasRestored = !orders.RestoredAt().IsZero()
	routes.OrdersWithID = func(ctx context.Context, id string) (nonces []op.Nonce, _ error) {
		found, err := a.withID(ctx, id)
		for i := range found {
			nonces = append(nonces, found[i].Nonce)
		}
		return nonces, err
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-order", Path: "/v1/orders/{id}", Summary: "Show or wait for the status of an order",
		Description: "Answers for a nonce during its whole life: as a call at the gateway, a request, a waiting guest and an operation. " +
			"Without the scope read, callers only see their own requests.",
	}, Order{}, "The status.", map[int]string{
		404: "There is no such order, or the caller may not see it.",
	}, route.ScopeRead, route.ScopeRequest), a.getOrder)
	a.registerManyOrders()
	a.registerDeclinable()
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "preview-policy", Path: "/v1/policy/preview", Summary: "Show what another policy would do to waiting orders",
		Description: "Nothing is changed or recorded.",
	}, PolicyPreview{}, map[int]string{200: "The status of each waiting order under both policies."}, nil, route.ScopeRead), a.preview)
}

func (a *ordersAPI) getOrder(ctx context.Context, in *orderInput) (*orderOutput, error) {
	wait, err := ops.ParseWait(in.Wait)
	if err != nil {
		return nil, route.InvalidField("query.wait", err)
	}

	order, p := a.readOrder(ctx, in.ID, in.Seen, wait)
	if p != nil {
		return nil, p
	}
	return &orderOutput{Body: *order}, nil
}

// readOrder returns the answer for one id. See await for seen and wait.
func (a *ordersAPI) readOrder(ctx context.Context, id, seen string, wait time.Duration) (*Order, *route.Problem) {
	s, err := a.find(ctx, id)
	if err == nil && wait > 0 {
		s, err = a.await(ctx, s, seen, wait)
	}
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}

	// After the status: an op pins its document before it can succeed, so a success never comes with another document's digest.
	digest, err := a.documentDigest(ctx, s.Nonce)
	if err != nil {
		return nil, a.Fault(ctx, "read an order's document", err)
	}
	return &Order{Status: s, Version: s.Version(), PayloadSHA256: digest}, nil
}

// documentDigest returns "" if no document is on record. As in the status, the op takes precedence over the request.
func (a *ordersAPI) documentDigest(ctx context.Context, n op.Nonce) (string, error) {
	o, err := journal.LoadOp(ctx, a.Ledger, a.Ledger.LedgerID(), n)
	if err != nil {
		return "", err
	}
	if o.Pinned {
		return o.Payload.String(), nil
	}

	h, err := request.Load(ctx, a.Ledger, n)
	if err != nil || h.Made == nil {
		return "", err
	}
	return h.Made.DocumentSHA256.String(), nil
}

// find returns the one order with an id that the caller may see.
func (a *ordersAPI) find(ctx context.Context, id string) (request.Status, error) {
	if id == "" || len(id) > maxIDLength { // only in a list. An empty prefix would match every order
		return request.Status{}, route.InvalidField("path.id", fmt.Errorf("not an id: give 8 to %d digits of a nonce", maxIDLength))
	}
	prefix, p := route.ParseID("path.id", id)
	if p != nil {
		return request.Status{}, p
	}
	found, err := a.withID(ctx, prefix)
	if err != nil {
		return request.Status{}, err
	}
	switch len(found) {
	case 0:
		unknown := "there is no such order, or you may not see it"
		if len(prefix) < op.MinNonceDigits { // for a whole nonce, clients get a better answer from /v1/applied
			unknown = a.MentionRestore(unknown)
		}
		return request.Status{}, route.NewProblem(http.StatusNotFound, route.NotFound, unknown)
	case 1:
		return found[0], nil
	}
	return request.Status{}, route.InvalidField("path.id", fmt.Errorf("%d orders begin with %s: give more digits", len(found), prefix))
}

// withID returns the orders with an id that the caller may see.
func (a *ordersAPI) withID(ctx context.Context, prefix string) (found []request.Status, _ error) {
	nonces, err := a.complete(ctx, prefix)
	for _, n := range nonces {
		if s, err := a.orders.Status(ctx, requester(ctx), n); err == nil {
			found = append(found, s)
		} else if !errors.Is(err, request.ErrNotFound) {
			return nil, err
		}
	}
	return found, err
}

func (a *ordersAPI) complete(ctx context.Context, prefix string) (all []op.Nonce, _ error) {
	if n, err := op.ParseNonce(prefix); err == nil {
		return []op.Nonce{n}, nil
	}
	for _, f := range a.finders {
		nonces, err := f.WithPrefix(ctx, prefix)
		if err != nil {
			return nil, err
		}
		all = append(all, nonces...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// await waits until the status has another version than seen. If seen is empty, it waits until the order is over.
func (a *ordersAPI) await(ctx context.Context, s request.Status, seen string, wait time.Duration) (_ request.Status, err error) {
	isPending := func() bool { return s.Version() == seen || (seen == "" && !s.IsOver()) }
	if !isPending() {
		return s, nil
	}

	select {
	case a.waiters <- struct{}{}:
		defer func() { <-a.waiters }()
	default:
		return s, &request.UnavailableError{Why: fmt.Sprintf("%d calls are waiting already: omit wait, or follow /v1/events", maxWaiters)}
	}

	timeout := time.After(wait)
	for pause := firstPoll; err == nil && isPending(); pause = min(2*pause, lastPoll) {
		select {
		case <-time.After(pause):
			s, err = a.orders.Status(ctx, requester(ctx), s.Nonce)
		case <-timeout:
			return a.orders.Status(ctx, requester(ctx), s.Nonce)
		case <-a.Stopping.Done():
			return s, nil
		case <-ctx.Done():
			return s, nil
		}
	}
	return s, err
}

func (a *ordersAPI) preview(ctx context.Context, in *previewInput) (*previewOutput, error) {
	var doc gate.PolicyDocument
	var other *gate.Policy
	data, err := op.Marshal(in.Body.Policy)
	if err == nil {
		err = op.Unmarshal(data, &doc)
	}
	if err == nil {
		other, err = gate.Compile(doc, 1)
	}
	if err != nil {
		return nil, route.InvalidField("body.policy", err)
	}
	changes, err := a.orders.Preview(ctx, other)
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	return &previewOutput{Body: PolicyPreview{Orders: changes}}, nil
}
