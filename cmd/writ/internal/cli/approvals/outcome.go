package approvals

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A requestOutcome is the output of commands that change a request.
type requestOutcome struct {
	Request *requests.OpRequest `json:"request,omitempty"`
	// Order is only set by a decline, which may have found it by its guest.
	Order op.Nonce `json:"order,omitempty"`
	// Safe is only set by a keep: no earlier order can destroy the guest any more.
	Safe *bool `json:"safe,omitempty"`
	// Warning is only set by a keep that has left its guest to standing orders.
	Warning string `json:"warning,omitempty"`
	apiclient.Failure
}

func withdrawRequest(ctx context.Context, c *apiclient.Client, n op.Nonce, reason, again string) (o requestOutcome) {
	o.Request, o.Failure = apiclient.Change(ctx, again, func(ctx context.Context) (*requests.OpRequest, error) {
		return c.Withdraw(ctx, n, reason)
	})
	if o.Problem != nil {
		o.Code = apiclient.ExitCodeOfVoid(o.Problem)
	}
	return o
}

func makeRequest(ctx context.Context, c *apiclient.Client, r client.Request) (o requestOutcome) {
	o.Request, o.Failure = apiclient.Change(ctx, checkBeforeRepeating, func(ctx context.Context) (*requests.OpRequest, error) {
		return c.API().Request(ctx, r)
	})
	return o
}

func addSignature(ctx context.Context, c *apiclient.Client, signed []byte, again string) (o requestOutcome) {
	o.Request, o.Failure = apiclient.Change(ctx, again, func(ctx context.Context) (*requests.OpRequest, error) {
		return c.API().AddSignature(ctx, signed)
	})
	return o
}

// showRequest prints an outcome. text prints the request.
func (a *app) showRequest(o requestOutcome, text func(w io.Writer, r *requests.OpRequest)) error {
	return apiclient.ShowOutcome(a.Console, o, o.Failure, func(w io.Writer) { text(w, o.Request) })
}

// outcomes is the output of commands that change several requests.
type outcomes struct {
	Requests []requestOutcome `json:"requests"`
	remainder
}

// addOutcome adds an outcome, and prints it unless the output is JSON.
func (a *app) addOutcome(all *outcomes, o requestOutcome, text func(w io.Writer, r *requests.OpRequest)) error {
	all.Requests = append(all.Requests, o)
	if a.JSON {
		return nil
	}
	err := a.showRequest(o, text)
	if o.Code == console.ExitOK {
		return err
	}
	return nil // showOutcomes returns the exit code
}

// showOutcomes prints all outcomes as JSON, if wanted, and returns the exit code of the first failure.
func (a *app) showOutcomes(all outcomes) error {
	if a.JSON {
		if err := a.Show(all, nil); err != nil {
			return err
		}
	}
	for _, o := range all.Requests {
		if o.Code != console.ExitOK {
			return console.ExitWith(o.Code)
		}
	}
	return nil
}

// signersText lists who has approved a request, and who still can.
func signersText(w io.Writer, r *requests.OpRequest) {
	if s := r.Standing; s != nil {
		fmt.Fprintf(w, "  removed %s %s, so it needs no approval\n", request.UnderOrderOf(s.SignedBy), op.Nonce(s.Order).Short())
	}
	for _, s := range r.Approvals {
		fmt.Fprintf(w, "  approved by %s (%s) at %s\n", s.Person, s.Key, console.Time(s.At))
	}

	if r.OrderStatus().Phase == request.PhaseStranded {
		waitText(w, r)
	}
	if !r.IsWaiting() {
		return
	}

	if r.After != "" {
		fmt.Fprintf(w, "  first     the guest is shut down (request %s)\n", op.Nonce(r.After).Short())
	}
	waitText(w, r)
	if s := r.OrderStatus(); s.LacksApprovals() {
		fmt.Fprintf(w, "  missing   %s\n", s.MissingApprovals)
	}
	if len(r.MaySign) > 0 {
		fmt.Fprintf(w, "  may sign  %s, until %s\n", strings.Join(r.MaySign, ", "), console.Time(r.ExpiresAt))
	}
	if r.Why != "" {
		fmt.Fprintf(w, "  waits     %s\n", console.Reason(r.Why, hasPersonsReason(r)))
	}
}

// onlyAwaitsDay reports whether people have approved a request, and only its original date holds it back.
func onlyAwaitsDay(r *requests.OpRequest) bool {
	s := r.OrderStatus()
	isDelayed := r.Wait != nil && r.Wait.Why != ""
	return s.WaitsFor == request.NeedDay && s.WillRun && r.Standing == nil && !isDelayed
}

func followAdvice(r *requests.OpRequest) string {
	return fmt.Sprintf("To see how it ends: writ status %.8s --wait end", r.Nonce)
}

// opOf returns the outcome of a request's operation, as submit would print it. Its code is
// console.ExitInFlight until the operation has ended.
func opOf(r *requests.OpRequest) apiclient.OpOutcome {
	switch {
	case r.Op != nil && r.Op.Problem != nil:
		return apiclient.OpOutcome{Problem: r.Op.Problem, Code: apiclient.ExitCodeOfProblem(r.Op.Problem)}
	case r.Op != nil && r.Op.Answer != nil:
		return apiclient.OpOutcome{Answer: r.Op.Answer, Code: apiclient.ExitCodeOfAnswer(r.Op.Answer), Advice: r.OrderStatus().Advice}
	case r.NeverRuns():
		return apiclient.OpOutcome{Code: console.ExitRefused}
	}
	return apiclient.OpOutcome{Code: console.ExitInFlight}
}

// awaitRequest waits until a request and its operation have ended, or ctx ends.
func awaitRequest(
	ctx context.Context, c *apiclient.Client, r *requests.OpRequest, wait func(context.Context, time.Duration) error,
) (*requests.OpRequest, error) {
	err := poll(ctx, wait, func() bool { return opOf(r).Code == console.ExitInFlight }, func() error {
		next, err := c.Request(ctx, op.Nonce(r.Nonce))
		if err == nil {
			r = &next
		}
		return err
	})
	return r, err
}

// poll calls read for as long as isPending is true. It survives restarts of the service.
func poll(ctx context.Context, wait func(context.Context, time.Duration) error, isPending func() bool, read func() error) error {
	pause := 250 * time.Millisecond
	for away := time.Duration(0); isPending(); {
		if wait(ctx, pause) != nil {
			return console.ErrInterrupted
		}
		err := read()
		var p *route.Problem
		switch {
		case err == nil:
			away = 0
			pause = min(2*pause, 2*time.Second)
			continue
		case ctx.Err() != nil:
			return console.ErrInterrupted
		case errors.As(err, &p) && apiclient.ExitCodeOfProblem(p) != console.ExitTryAgain,
			apiclient.ExitCodeOfError(err) != console.ExitTryAgain, away > 10*time.Minute:
			return err
		}
		pause = min(2*pause, 15*time.Second)
		away += pause
	}
	return nil
}
