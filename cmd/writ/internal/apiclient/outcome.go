package apiclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/refusal"
)

// answerTimeout covers the slowest changes: the service may read the host, claim an op or raise a
// fence first.
const answerTimeout = 3 * time.Minute

// A Failure is why a change failed, or why its result is unknown.
type Failure struct {
	Problem *route.Problem `json:"problem,omitempty"`
	Error   string         `json:"error,omitempty"` // without an answer

	Code  int    `json:"-"` // the command's exit code
	again string // what to do if it is undecided
}

// Post asks the service for a change and returns the result. again tells people what to do if the
// result is unknown.
func Post[T any](ctx context.Context, c *Client, path string, body any, again string) (*T, Failure) {
	return Change(ctx, again, func(ctx context.Context) (*T, error) {
		result := new(T)
		return result, c.Post(ctx, path, body, result)
	})
}

// Change is like Post, for a method of [Client.API].
func Change[T any](ctx context.Context, again string, call func(context.Context) (*T, error)) (*T, Failure) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	result, err := call(ctx)
	if p, ok := errors.AsType[*route.Problem](err); ok {
		return nil, Failure{Problem: p, Code: ExitCodeOfProblem(p), again: again}
	}
	if err != nil {
		return nil, Failure{Error: err.Error(), Code: ExitCodeOfError(err), again: again}
	}
	return result, Failure{}
}

// ShowOutcome prints v as JSON, or for people the result or the failure. It returns the failure's
// exit code as an error.
func ShowOutcome(c *console.Console, v any, f Failure, result func(w io.Writer)) error {
	err := c.Show(v, func(w io.Writer) {
		w = console.SafeWriter{W: w}
		if f.Problem == nil && f.Error == "" {
			result(w)
		} else {
			f.text(w)
		}
	})
	if err == nil && f.Code != console.ExitOK {
		err = console.ExitWith(f.Code)
	}
	return err
}

func (f Failure) text(w io.Writer) {
	switch {
	case f.Problem != nil:
		problemText(w, f.Problem)
		if f.Code == console.ExitTryAgain && !f.Problem.Halted && !f.Problem.Damaged {
			fmt.Fprintln(w, f.again)
		}
	case f.Code == console.ExitFailed:
		fmt.Fprintf(w, "not delivered: %s\n", f.Error)
	default:
		fmt.Fprintf(w, "undecided: %s\n%s\n", f.Error, f.again)
	}
}

func problemText(w io.Writer, p *route.Problem) {
	detail := p.Detail
	if reason := gate.Reason(p.Reason); reason == gate.Expired || reason == gate.NotYetValid {
		detail = console.ExactTimes(detail) // its two times may be seconds apart
	}
	if p.Remedy == refusal.RemedyShutDown {
		detail += ". With --shut-down, writ shuts the guest down first"
	}

	fmt.Fprintf(w, "%s: %s\n", p.Reason, console.Plain(detail))
	for _, e := range p.Errors {
		if !strings.Contains(p.Detail, e.Message) {
			fmt.Fprintf(w, "  %s: %s\n", e.Location, e.Message)
		}
	}
	if p.OpID != "" {
		fmt.Fprintf(w, "  op        %s, %s\n", AttemptText(w, p.OpID, p.Attempt), p.State)
	}
	if p.Nonce != "" {
		fmt.Fprintf(w, "  nonce     %s\n", p.Nonce)
	}
	if p.Effect != "" {
		fmt.Fprintf(w, "  effect    %s\n", p.Effect)
	}
}

// An OpOutcome is the service's answer to a submission: the operation's state, a problem, or no answer.
type OpOutcome struct {
	Answer  *ops.Answer    `json:"answer,omitempty"`
	Problem *route.Problem `json:"problem,omitempty"`
	Error   string         `json:"error,omitempty"` // without an answer
	Tries   int            `json:"tries"`

	Code   int           `json:"-"` // the command's exit code
	Again  time.Duration `json:"-"` // how long the service asks to wait
	Benign bool          `json:"-"` // submitting it twice does it twice

	Misdirected bool `json:"-"` // Proxmox VE has answered in place of the service
	OfRequest   bool `json:"-"` // the reader knows it by the request's id, so the text leaves the nonce out

	Advice *job.Advice `json:"-"` // about an unknown outcome; nil if it can't be read
}

// Text prints the outcome for people.
func (o OpOutcome) Text(w io.Writer) {
	onTerminal := console.IsTerminal(w)
	w = console.SafeWriter{W: w}
	switch {
	case o.Answer != nil:
		answer := *o.Answer
		if o.OfRequest {
			answer.Nonce, answer.NonceShort = "", ""
		}
		if onTerminal { // people need only one id, but scripts may read this one
			answer.OpID = ""
		}
		if o.Code == console.ExitIndeterminate {
			o.unknownText(w, answer)
			return
		}
		answerText(w, &answer)
	case o.Problem != nil:
		problem := *o.Problem
		if o.OfRequest {
			problem.Nonce = ""
		} else if problem.OpID != "" {
			problem.Nonce = cmp.Or(problem.Nonce, problem.NonceShort)
		}
		problemText(w, &problem)
	case o.Code == console.ExitFailed, o.Misdirected:
		fmt.Fprintf(w, "not delivered: %s\n", o.Error)
	case o.Benign:
		fmt.Fprintf(
			w,
			"undecided: %s\nIt may have been done. "+
				"Check writ ops ls --all before you repeat it: that would be another op.\n",
			o.Error,
		)
	default:
		fmt.Fprintf(w, "undecided: %s\nSubmit the same writ again; it takes effect at most once.\n", o.Error)
	}
}

// unknownText prints an unknown outcome. Its evidence is long, so it follows the cause, and the last line leads to the advice.
func (o OpOutcome) unknownText(w io.Writer, a ops.Answer) {
	evidence := a.Detail
	a.Detail = "writ can't tell whether it has taken effect"
	if o.Advice != nil {
		a.Detail = o.Advice.Why
	}

	answerText(w, &a)
	fmt.Fprintf(w, "  %-9s %s\n", "known", console.Plain(evidence))
	fmt.Fprintf(w, "To see what to do: writ recovery show %s\n", BareID(o.Answer.NonceShort))
}

func answerText(w io.Writer, a *ops.Answer) {
	fmt.Fprintf(w, "%s: %s\n", a.Outcome, console.Plain(a.Detail))
	row := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "  %-9s %s\n", name, value)
		}
	}
	if a.OpID != "" {
		row("op", fmt.Sprintf("%s, attempt %d", a.OpID, a.Attempt))
	} else if a.Attempt > 1 {
		row("op", fmt.Sprint("attempt ", a.Attempt))
	}
	row("nonce", cmp.Or(a.Nonce, a.NonceShort))
	row("state", fmt.Sprintf("%s since %s", a.State, console.ExactTime(a.Since)))
	row("upid", a.UPID)
	console.PrintWarnings(w, a.Warnings)
	for _, volume := range a.LeftBehind {
		row("left", volume)
	}
}

// ExitCodeOfAnswer returns the exit code for an operation's state.
func ExitCodeOfAnswer(a *ops.Answer) int {
	tookEffect := a.Outcome == "succeeded" || a.Outcome == "already-applied"
	switch {
	case tookEffect && len(a.LeftBehind) > 0:
		return console.ExitLeftBehind
	case tookEffect:
		return console.ExitOK
	case a.Outcome == "indeterminate":
		return console.ExitIndeterminate
	default:
		return console.ExitInFlight
	}
}

// ExitCodeOfError returns the exit code after an error of Do: ExitTryAgain if repeating the request
// may help.
func ExitCodeOfError(err error) int {
	if _, wrong := errors.AsType[*AddressError](err); wrong {
		return console.ExitFailed
	}
	return console.ExitTryAgain
}

// ExitCodeOfProblem returns the exit code for a problem.
func ExitCodeOfProblem(p *route.Problem) int {
	switch p.Status {
	case http.StatusForbidden, http.StatusConflict, http.StatusUnprocessableEntity:
		if p.Reason == route.ScopeMissing || p.Reason == route.BadRequest || p.Reason == TooOld {
			return console.ExitFailed // the caller's mistake, not the writ's
		}
		return console.ExitRefused
	case http.StatusPreconditionFailed:
		return console.ExitPrecondition
	case http.StatusFailedDependency:
		return console.ExitHostFailed
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return console.ExitTryAgain
	default:
		return console.ExitFailed
	}
}

// ExitCodeOfVoid returns the exit code for a problem with voiding a nonce.
func ExitCodeOfVoid(p *route.Problem) int {
	if p.Reason == "in-flight" {
		return console.ExitInFlight
	}
	return ExitCodeOfProblem(p)
}
