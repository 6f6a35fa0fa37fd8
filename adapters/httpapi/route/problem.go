package route

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections"
)

// mediaType is the media type of a Problem.
const mediaType = "application/problem+json"

// Reason codes, in addition to the gate's reasons and the kinds of failure.
const (
	BadRequest     = "bad-request"      // the request is invalid
	Unauthorized   = "unauthorized"     // no token, or an unknown one
	ScopeMissing   = "scope-missing"    // the caller lacks the scope
	UnknownPerson  = "unknown-person"   // the caller of the socket isn't a person in the policy
	NotFound       = "not-found"        // no such op, or no such path
	WrongMethod    = "wrong-method"     // the path doesn't allow the method
	WrongMediaType = "wrong-media-type" // the body is not application/json
	TooLarge       = "too-large"        // the body is larger than allowed
	TooSlow        = "too-slow"         // reading the body timed out
	WrongHost      = "wrong-host"       // addressed to another host
	WrongOrigin    = "wrong-origin"     // a foreign web page sent the request
	LinkUsed       = "link-used"        // the sign-in link was already used
	LinkExpired    = "link-expired"     // the sign-in link is too old
	ChallengeGone  = "challenge-gone"   // the challenge of a sign-in has expired, or was already used
	Busy           = "busy"             // too many concurrent requests
	Stopping       = "stopping"         // the service is stopping
	QueueFull      = "queue-full"       // too many ops in flight
	RateLimited    = "rate-limited"     // the caller exceeded its rate limit
	ForeignCursor  = "foreign-cursor"   // the cursor belongs to another ledger or store
	CursorAhead    = "cursor-ahead"     // the cursor points past the ledger's end
	CursorLost     = "cursor-lost"      // the cursor points to an event that a restore has lost
	ViewBehind     = "view-behind"      // the view didn't reach at_least in time
	Conflict       = "conflict"         // doesn't fit the op's state
	InFlight       = "in-flight"        // too late: the op is in flight
	Held           = "held"             // recovery is working on the op
	Unavailable    = "unavailable"      // the ledger or the host is unreachable
	Corrupt        = "corrupt"          // the op's stream is damaged
	Internal       = "internal"         // internal error
)

// NoSuchPath is the detail of the problem for an unknown path. Never reword it: newer commands recognise an older service by it.
const NoSuchPath = "no such path; see /openapi.json"

const (
	maxErrors = 20
	maxText   = 300
	// retryAfterSeconds is the default of Retry-After.
	retryAfterSeconds = 2
)

// A Problem is the body of every error response (RFC 9457).
type Problem struct {
	Title  string `json:"title" doc:"The text of the HTTP status."`
	Status int    `json:"status" doc:"The HTTP status."`
	Reason string `json:"reason" doc:"A code for programs: a reason of the gate (such as quorum-not-met), a kind of failure (such as precondition), or an error of the API (such as queue-full)."`
	Detail string `json:"detail" doc:"What went wrong and what to do, for people."`
	Cause  string `json:"cause,omitempty" doc:"If detail warns that a guest is not safe yet: the rest of it."`
	Remedy string `json:"remedy,omitempty" doc:"A code for an option that would help. shut-down: repeat the request with shut_down."`

	OpID       string `json:"op_id,omitempty" doc:"The attempt, if there is one."`
	NonceShort string `json:"nonce_short,omitempty" doc:"The first digits of the nonce."`
	Nonce      string `json:"nonce,omitempty" doc:"The full nonce of an operation that was submitted without a writ. It is set once the operation is recorded."`
	Attempt    int    `json:"attempt,omitzero" doc:"The number of the attempt, from 1."`
	State      string `json:"state,omitempty" doc:"The operation's state on record." enum:"absent,started,launching,task-running,succeeded,failed,voided"`
	Effect     string `json:"effect,omitempty" doc:"What a failed attempt did to the host. The same writ can run again only after effect none." enum:"none,done,partial,unknown"`

	Halted  bool `json:"halted,omitzero" doc:"The service has halted, so a retry only helps after people have ended the halt."`
	Damaged bool `json:"damaged,omitzero" doc:"A record is damaged, or needs a newer version, so a retry doesn't help."`
	Lasting bool `json:"lasting,omitzero" doc:"A quick retry won't help. For example, the ledger has moved to another store."`

	MayHaveRun bool `json:"may_have_run,omitzero" doc:"The order may have run after the backup from which the ledger was restored."`

	Resume string `json:"resume,omitempty" doc:"With cursor-lost: the cursor at which the ledger continues after the restore, or start."`

	Errors []FieldError `json:"errors,omitempty" nullable:"false" doc:"Which fields are invalid."`

	retryAfter int // seconds; 0 for none
}

// A FieldError describes an invalid field of a request.
type FieldError struct {
	Location string `json:"location" doc:"Such as body.intent.target.guest.vmid."`
	Message  string `json:"message"`
}

// Error implements error. It includes invalid fields, which Detail doesn't name.
func (p *Problem) Error() string {
	if len(p.Errors) == 0 {
		return p.Reason + ": " + p.Detail
	}
	fields := make([]string, len(p.Errors))
	for i, e := range p.Errors {
		fields[i] = e.Location + ": " + e.Message
	}
	return p.Reason + ": " + strings.Join(fields, "; ")
}

// GetStatus implements huma.StatusError.
func (p *Problem) GetStatus() int { return p.Status }

// GetHeaders implements huma.HeadersError.
func (p *Problem) GetHeaders() http.Header {
	h := http.Header{}
	if p.retryAfter > 0 {
		h.Set("Retry-After", strconv.Itoa(p.retryAfter))
	}
	return h
}

// ContentType implements huma.ContentTypeFilter.
func (p *Problem) ContentType(string) string { return mediaType }

// NewProblem returns a problem. Busy services ask callers to try again.
func NewProblem(status int, reason, detail string) *Problem {
	p := &Problem{Title: http.StatusText(status), Status: status, Reason: reason, Detail: detail}
	if status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests {
		p.retryAfter = retryAfterSeconds
	}
	return p
}

// ProblemFromHuma converts huma's errors. It doesn't quote the request, which may hold an envelope.
func ProblemFromHuma(ctx huma.Context, _ string, v any) (any, error) {
	m, ok := v.(*huma.ErrorModel)
	if !ok {
		return v, nil
	}
	p := NewProblem(m.Status, BadRequest, "the request is invalid; see errors")
	if m.Status >= http.StatusInternalServerError {
		p.Reason, p.Detail = Internal, "internal error; see the service's log"
		return p, nil
	}
	if len(m.Errors) == 0 {
		p.Detail = Clip(m.Detail)
	}
	for i, e := range m.Errors {
		if i == maxErrors {
			break
		}
		p.Errors = append(p.Errors, FieldError{Location: Clip(e.Location), Message: Clip(e.Message + parameterHint(ctx, e.Location))})
	}
	return p, nil
}

// parameterHint says what to use instead of an unknown query parameter. For any other location, it is empty.
func parameterHint(ctx huma.Context, location string) string {
	name, inQuery := strings.CutPrefix(location, "query.")
	if !inQuery || ctx == nil {
		return ""
	}
	name, _, _ = strings.Cut(name, "[") // an item of a list
	var known []string
	for _, p := range ctx.Operation().Parameters {
		if p.In == "query" {
			known = append(known, p.Name)
		}
	}
	switch {
	case slices.Contains(known, name):
		return ""
	case name == "wait":
		return "; to wait for an op or request, use GET /v1/orders/ID?wait=20s"
	case (name == "name" || name == "vmid") && slices.Contains(known, "guest"):
		return "; use guest, which takes a name or VMID"
	}
	return "; this route takes " + cmp.Or(strings.Join(known, ", "), "none")
}

// Clip shortens a text that is only for people.
func Clip(s string) string {
	return strings.ToValidUTF8(text.Shorten(s, maxText), "")
}

// SendProblem writes a problem outside of huma.
func SendProblem(w http.ResponseWriter, p *Problem, log *slog.Logger) {
	body, err := json.Marshal(p, json.Deterministic(true))
	if err != nil { // unreachable: a problem holds only strings and numbers
		log.Error("can't encode a problem", "err", err)
	}
	for name, values := range p.GetHeaders() {
		w.Header()[name] = values
	}
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(p.Status)
	_, _ = w.Write(body) // fails if the client has disconnected
}

// RetryAfter sets when to try again.
func (p *Problem) RetryAfter(seconds int) { p.retryAfter = seconds }

// Retry asks the caller to try again after the usual time.
func (p *Problem) Retry() { p.RetryAfter(retryAfterSeconds) }

// InvalidField returns the problem for one invalid field.
func InvalidField(location string, err error) *Problem {
	p := NewProblem(http.StatusUnprocessableEntity, BadRequest, "the request is invalid; see errors")
	p.Errors = []FieldError{{Location: location, Message: Clip(err.Error())}}
	return p
}

// CorruptionObstacle describes the damage that an error reports. It returns no obstacle for other errors.
func CorruptionObstacle(err error) op.Obstacle {
	var stored *eventstore.CorruptError
	var folded *op.CorruptStreamError
	switch {
	case errors.As(err, &stored):
		return op.Because(Clip(stored.Why))
	case errors.As(err, &folded):
		return op.Because(Clip(folded.Error()))
	}
	return op.Obstacle{}
}

// Corruption is like CorruptionObstacle, but returns the obstacle's text.
func Corruption(err error) string { return CorruptionObstacle(err).String() }

// faultProblem returns the problem for a failed read.
func faultProblem(ctx context.Context, log *slog.Logger, what string, err error) *Problem {
	if why := CorruptionObstacle(err); why.Exists() {
		return NewProblem(
			http.StatusInternalServerError, Corrupt,
			why.String()+". The op won't run; compare the ledger with a backup or another replica",
		)
	}
	if behind, ok := errors.AsType[*projections.BehindError](err); ok {
		return NewProblem(http.StatusServiceUnavailable, Unavailable, behind.Error()+"; retry later")
	}
	if ctx.Err() == nil {
		log.Error("can't serve a request", "what", what, "err", err)
	}
	return NewProblem(http.StatusServiceUnavailable, Unavailable, "the ledger or one of its views is temporarily unavailable; retry later")
}

// RetryAfterIn returns the pause that a Retry-After header asks for, up to an hour. It is 0 without a valid header.
func RetryAfterIn(h http.Header) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, time.Hour)
	}
	if at, err := http.ParseTime(value); err == nil { // proxies may send a date
		return max(0, min(time.Until(at), time.Hour))
	}
	return 0
}
