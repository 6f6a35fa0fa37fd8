// Package route holds what all operations share: authentication, parsing, problems, documentation and cursors.
//
// The files flood_*.go limit unauthenticated clients: their connections, their responses and the log lines about them.
package route

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// A Ledger holds the state of ops, and can be followed.
type Ledger interface {
	eventstore.Reader
	eventstore.Subscriber
	LedgerID() eventstore.LedgerID
}

// Routes holds what all routes need, and the API on which they are registered.
type Routes struct {
	API huma.API // not embedded: huma would lose its configuration

	Callers *Authenticator
	Ledger  Ledger
	// StoreName is part of each cursor, because positions are only valid in one store.
	StoreName string
	// Forks are the positions at which the ledger was restored.
	Forks []journal.Fork
	// WasRestored means that people have accepted an older copy of the ledger. Older versions recorded no fork for that.
	WasRestored bool
	// QueueLag returns the progress of the recovery queue.
	QueueLag func() projections.Lag
	// OrdersWithID returns the orders with a short id that the caller may see. It is nil if the service keeps no status of orders.
	OrdersWithID func(ctx context.Context, id string) ([]op.Nonce, error)
	Log          *slog.Logger
	Now          func() time.Time
	// Stopping is canceled when the service stops accepting submissions.
	Stopping context.Context //nolint:containedctx // it spans the API's lifetime, not one call
}

// Bearer names the security scheme of tokens.
const Bearer = "bearer"

// Get completes a read-only operation. means describes the response; it is empty if the operation describes that itself.
func (a *Routes) Get(o huma.Operation, answer any, means string, errors map[int]string, scopes ...Scope) huma.Operation {
	o.Method = http.MethodGet
	o.Security = anyOf(scopes)
	o.Middlewares = huma.Middlewares{a.Requires(scopes...)}
	var ok map[int]string
	if means != "" {
		ok = map[int]string{http.StatusOK: means}
	}
	o.Responses = a.Responses(answer, ok, forCallers(errors))
	return o
}

// Post completes an operation that takes a JSON body. ok describes each success status.
func (a *Routes) Post(o huma.Operation, answer any, ok, errors map[int]string, scopes ...Scope) huma.Operation {
	all := forCallers(map[int]string{
		400: "The body is not JSON.", 408: "Reading the body timed out.", 413: "The body is too large.",
		415: "The body is not application/json.",
	})
	maps.Copy(all, errors)
	o.Method, o.Security = http.MethodPost, anyOf(scopes)
	o.Middlewares, o.MaxBodyBytes = huma.Middlewares{a.Requires(scopes...), a.BufferBody}, MaxBodyBytes+1
	// BufferBody has read the body already. A read deadline would now look as if the client had disconnected.
	o.BodyReadTimeout = -1
	o.Responses = a.Responses(answer, ok, all)
	return o
}

// Requires makes an operation require one of the scopes, and applies the caller's limits. These checks run before the body is
// read.
func (a *Routes) Requires(scopes ...Scope) func(huma.Context, func(huma.Context)) {
	return func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		caller, p := a.Callers.Authorize(r, scopes...)
		if p == nil {
			p = checkShownCaller(r, caller)
		}
		if p == nil {
			p = a.Callers.limitRequest(r, caller.Name)
		}
		if p == nil {
			p = admitCaller(w, caller)
		}
		if p != nil {
			if p.Status == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", `Bearer realm="writ"`)
			}
			isOverLimit := p.Reason == Busy || p.Reason == RateLimited
			if isOverLimit && ConnOf(r.Context()).shed() {
				w.Header().Set("Connection", "close")
			}
			SendProblem(w, p, a.Log)
			return
		}
		next(withCaller(ctx, caller))
	}
}

// Responses describes an operation's responses: ok by success status, and bad by error status.
func (a *Routes) Responses(body any, ok, bad map[int]string) map[string]*huma.Response {
	registry := a.API.OpenAPI().Components.Schemas
	out := make(map[string]*huma.Response)
	for status, text := range ok {
		out[strconv.Itoa(status)] = &huma.Response{
			Description: text,
			Content: map[string]*huma.MediaType{
				"application/json": {Schema: registry.Schema(reflect.TypeOf(body), true, "")},
			},
		}
	}

	all := map[int]string{
		421: "The service has no tokens, and the request is not addressed to a loopback address.",
		422: "The request is invalid.",
		500: "The service failed, or an operation's stream is corrupt.",
		503: "The service is stopping or overloaded, or can't reach its ledger or host.",
	}
	maps.Copy(all, bad)
	for status, text := range all {
		out[strconv.Itoa(status)] = &huma.Response{
			Description: text,
			Content: map[string]*huma.MediaType{
				mediaType: {Schema: registry.Schema(reflect.TypeFor[Problem](), true, "")},
			},
		}
	}
	return out
}

// forCallers adds the errors that every authenticated operation may return.
func forCallers(more map[int]string) map[int]string {
	all := map[int]string{
		401: "The token is missing or unknown.",
		403: "The caller lacks the scope.",
		429: "The caller exceeded its rate limit. Nothing was done; see Retry-After.",
	}
	maps.Copy(all, more)
	return all
}

// anyOf returns a security requirement that any one of the scopes meets.
func anyOf(scopes []Scope) []map[string][]string {
	var ways []map[string][]string
	for _, s := range scopes {
		ways = append(ways, map[string][]string{Bearer: {string(s)}})
	}
	return ways
}

// Fault returns the problem for a failed read.
func (a *Routes) Fault(ctx context.Context, what string, err error) *Problem {
	return faultProblem(ctx, a.Log, what, err)
}

// CheckLedger returns an error if the ledger doesn't respond. To a view, that looks like a ledger without new events.
func (a *Routes) CheckLedger(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, BriefRead)
	defer cancel()
	if _, err := a.Ledger.Head(ctx, op.LedgerStream); !errors.Is(err, eventstore.ErrStreamNotFound) {
		return err
	}
	return nil
}

// Ended reports whether a channel is closed.
func Ended(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// LacksStatus is what a list says if it has rows without the status of their order.
const LacksStatus = "Some rows lack their status, because it can't be read in time. They may not match a filter by status."
