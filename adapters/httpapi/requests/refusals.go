package requests

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/request"
)

// fullRetryAfter is Retry-After in seconds when too many requests are open. Each stays open for at least an hour.
const fullRetryAfter = 600

// requestProblem converts an error of the desk to a problem.
func (a *api) requestProblem(ctx context.Context, err error) *route.Problem {
	var no *request.RefusedError
	var away *request.UnavailableError
	var made *route.Problem
	switch {
	case errors.As(err, &made):
		return made
	case errors.Is(err, request.ErrNotFound):
		return route.NewProblem(
			http.StatusNotFound, route.NotFound,
			err.Error()+", or you may not see it: the scope request only shows your own requests",
		)
	case errors.As(err, &no):
		p := route.NewProblem(refusedRequestStatus(no.Reason), no.Reason, no.Why)
		p.Remedy = no.Remedy
		if no.Field != "" {
			location := requestField(no.Field)
			p.Detail = strings.TrimPrefix(strings.TrimPrefix(location, "body."), "intent.") + ": " + no.Why
			p.Errors = []route.FieldError{{Location: location, Message: route.Clip(no.Why)}}
		}
		if p.Status == http.StatusTooManyRequests {
			p.RetryAfter(fullRetryAfter)
		}
		return p
	case errors.As(err, &away):
		return unavailableProblem(away)
	}
	return a.Fault(ctx, "handle a request", err)
}

func unavailableProblem(err *request.UnavailableError) *route.Problem {
	p := route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, err.Error())
	p.Cause, p.Halted, p.Damaged, p.Lasting = err.Cause, err.Halted, err.Damaged, err.Lasting
	return p
}

// refusedRequestStatus returns the status for a reason.
func refusedRequestStatus(reason string) int {
	switch reason {
	case string(gate.Malformed), string(gate.UnknownClass), string(gate.LifetimeTooLong), route.TooLarge, "no-executor", "key-used":
		return http.StatusUnprocessableEntity
	case "not-found", "no-identity", "plan-incomplete", "not-now", "another-target", request.ReasonHasClones:
		return http.StatusPreconditionFailed
	case "not-open", route.InFlight, string(gate.SignedAlready):
		return http.StatusConflict
	case "too-many-requests":
		return http.StatusTooManyRequests
	}
	return http.StatusForbidden
}

// requestField returns the location in the HTTP request of a field that the desk names.
func requestField(field string) string {
	switch first, _, _ := strings.Cut(field, "."); first {
	case "class", "target", "params":
		return "body.intent." + field
	case "state", "cursor":
		return "query." + field
	case "reason", "role", "valid_for", "in", "shut_down", "strict", "signature", "batch":
		return "body." + field
	}
	if strings.HasPrefix(field, "signatures[") {
		return "body.key" // the envelope's format is checked for the key, but not for the signature
	}
	return "document." + field
}
