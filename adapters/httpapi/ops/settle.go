package ops

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signedop"
)

// resolveTimeout is the timeout for recording a resolution or a void. It allows for reading the host and raising a fence.
const resolveTimeout = 2 * time.Minute

type resolveInput struct {
	Nonce string `path:"nonce" maxLength:"128" doc:"The nonce. If the caller may see it on record, any id that writ shows for it is enough."`
	Body  struct {
		Envelope string `json:"envelope" minLength:"1" maxLength:"87384" doc:"The signed resolution: the exact bytes of the DSSE envelope file, in standard base64 with padding."`
	}
}

type voidInput struct {
	route.Preference

	Nonce    string `path:"nonce" maxLength:"128" doc:"The nonce. If the caller may see it on record, any id that writ shows for it is enough."`
	Audience string `query:"audience" maxLength:"256" doc:"The audience in the writ's document. A restored ledger needs it to recognise a writ that it has never seen."`
	Body     struct {
		Reason string `json:"reason" minLength:"1" maxLength:"1024" doc:"The reason for voiding it. It is recorded for people and auditors."`
	}
}

// Settled is the state of an op after a resolution or void.
type Settled struct {
	NonceShort string    `json:"nonce_short" doc:"The first digits of the nonce."`
	OpID       string    `json:"op_id,omitempty" doc:"The id of the attempt. Omitted if the writ never ran."`
	Attempt    int       `json:"attempt" doc:"The number of attempts."`
	State      string    `json:"state" enum:"succeeded,failed,voided" doc:"The operation's state on record."`
	Effect     string    `json:"effect,omitempty" enum:"none,done,partial,unknown" doc:"What the attempt did to the host, according to the signers."`
	Spent      bool      `json:"spent" doc:"The nonce can never run again. If false, the same writ may be submitted again while it is valid."`
	Detail     string    `json:"detail" doc:"What is on record, for people."`
	Since      time.Time `json:"since" doc:"The time of the operation's newest event."`

	MayHaveRun bool `json:"may_have_run,omitzero" doc:"The order may have run after the backup from which the ledger was restored."`
}

type settledOutput struct{ Body Settled }

func (a *recoveryAPI) registerSettle() {
	settles := func(o huma.Operation, scope route.Scope, errors map[int]string) huma.Operation {
		return a.Post(o, Settled{}, map[int]string{200: "It was recorded."}, errors, scope)
	}

	huma.Register(a.API, settles(huma.Operation{
		OperationID: "resolve", Path: "/v1/recovery/{nonce}/resolve", Summary: "Settle an operation with an unknown outcome",
		Description: "Takes a resolution: a statement of one attempt's outcome, " +
			"signed by people whose role may settle operations. It is safe to retry.",
	}, route.ScopeResolve, map[int]string{
		403: "The gate refused it (see reason), or the caller lacks the scope.",
		409: "Nothing was changed. The resolution names another operation, another attempt or an older state; " +
			"the operation has ended; recovery is working on it (reason held: retry shortly); " +
			"or the evidence rules its answer out (see the advice in the recovery queue).",
		422: "The resolution or the request is malformed.",
		503: "The ledger or the host is unreachable, or the service is stopping. " +
			"The resolution may have been recorded: submit it again to find out.",
	}), a.resolve)

	huma.Register(a.API, settles(huma.Operation{
		OperationID: "void", Path: "/v1/ops/{nonce}/void", Summary: "Void a writ before it runs",
		Description: "Its nonce can then never run. This also works if the writ was never submitted. It is safe to retry.",
	}, route.ScopeVoid, map[int]string{
		409: "Too late: the operation or a tool's repeat of it is in flight, or has run. No other attempt of its writ follows.",
		503: "The ledger is unreachable, or the service is stopping. The writ may have been voided: retry to be certain.",
	}), a.void)
}

func (a *recoveryAPI) resolve(ctx context.Context, in *resolveInput) (*settledOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	raw, err := route.ParseEnvelope(in.Body.Envelope)
	if err != nil {
		return nil, route.InvalidField("body.envelope", err)
	}

	// The gate rejects malformed resolutions, and records that. A resolution for another op is the caller's mistake.
	if u, err := signedop.ParseResolution(raw); err == nil && u.Nonce() != n {
		p := route.NewProblem(http.StatusConflict, route.Conflict, "the resolution is about op "+u.Nonce().Short()+", not about "+
			n.Short()+"; nothing was changed")
		p.NonceShort = n.Short()
		return nil, p
	}

	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ans := a.RecoveryEngine.Resolve(ctx, raw, route.CallerFrom(ctx).Name)
	if ans.Outcome != job.Succeeded && ans.Outcome != job.Failed {
		p := Refusal(ans)
		if p.Reason == route.Held {
			p.Retry()
		}
		return nil, p
	}
	return &settledOutput{Body: settled(ans)}, nil
}

func (a *recoveryAPI) void(ctx context.Context, in *voidInput) (*settledOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()

	no := op.No{By: route.CallerFrom(ctx).KeeperName(), Reason: in.Body.Reason, RecordOnly: in.RecordOnly()}
	ans := a.RecoveryEngine.Void(ctx, n, no)
	if ans.Outcome != job.Voided {
		return nil, tooLate(n, ans)
	}

	if isRestored(a.orders) {
		ans = a.orders.CorrectAnswer(ctx, ans, n, in.Audience)
	}
	return &settledOutput{Body: settled(ans)}, nil
}

// tooLate is the problem for an op that could not be voided. The answer may be about a tool's repeat of that op.
func tooLate(n op.Nonce, a job.Answer) *route.Problem {
	subject := "the op"
	result := "Nothing was changed"
	if a.Nonce != "" && a.Nonce != n {
		subject = "the op's repeat " + a.Nonce.Short()
		result = "Only the earlier op can't run again"
	}
	result = cmp.Or(a.Achieved, result)
	if a.NoFurtherAttempt {
		result = strings.TrimSuffix(op.NoFurtherAttempt+". "+a.Achieved, ". ")
	}

	p := Refusal(a)
	switch a.Outcome { //nolint:exhaustive // Refusal handles all other outcomes
	case job.InFlight, job.Indeterminate:
		p = route.NewProblem(
			http.StatusConflict, route.InFlight,
			"too late to void "+subject+": it is "+a.State.String()+" and may take effect. "+result,
		)
	case job.Succeeded, job.AlreadyApplied, job.Failed:
		p = route.NewProblem(
			http.StatusConflict, "nonce-spent",
			subject+" has ended, and it can never run again: "+route.Clip(a.Detail)+". "+result,
		)
	}
	p.Lasting = a.Lasting
	p.OpID = a.OpID
	p.Attempt = a.Attempt
	p.State = stateName(a.State)
	p.NonceShort = a.Nonce.Short()
	if a.Failure != nil {
		p.Effect = string(a.Failure.Effect)
	}
	return p
}

func settled(a job.Answer) Settled {
	s := Settled{
		NonceShort: a.Nonce.Short(), OpID: a.OpID, Attempt: a.Attempt, State: stateName(a.State),
		Spent: a.State != op.StateFailedClean, Detail: a.Detail, Since: a.Since.UTC(), MayHaveRun: a.MayHaveRun,
	}
	switch {
	case a.Failure != nil:
		s.Effect = string(a.Failure.Effect)
	case a.State == op.StateSucceeded:
		s.Effect = string(op.EffectDone)
	}
	return s
}

// A Resolution is signed, but not by enough people yet.
type Resolution struct {
	Envelope []byte   `json:"envelope" doc:"The resolution with its signatures, in base64. Sign exactly this document, and add the signature to it."`
	SignedBy []string `json:"signed_by" nullable:"false" doc:"The people whose signatures count."`
	Needed   int      `json:"needed" doc:"How many people must sign."`
	Missing  string   `json:"missing,omitempty" doc:"Which signatures are missing, for people. Omitted once enough people have signed; then submit the envelope."`
	MaySign  []string `json:"may_sign" nullable:"false" doc:"The people whose signature would count toward the quorum."`
}

type resolutionOutput struct{ Body Resolution }

func (a *recoveryAPI) registerSign() {
	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "sign-resolution", Path: "/v1/recovery/{nonce}/signatures",
		Summary: "Store a resolution until enough people have signed it",
		Description: "The next signer finds the resolution in the recovery queue. " +
			"This call settles nothing: after the last signature, submit the envelope from the response. " +
			"It is safe to retry.",
	}, Resolution{}, map[int]string{200: "The resolution with all its signatures."}, map[int]string{
		403: "A signature doesn't count (see reason), or the caller lacks the scope.",
		503: "The ledger is unreachable. The signature may have been recorded: send it again.",
	}, route.ScopeResolve), a.sign)
}

func (a *recoveryAPI) sign(ctx context.Context, in *resolveInput) (*resolutionOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	raw, err := route.ParseEnvelope(in.Body.Envelope)
	if err != nil {
		return nil, route.InvalidField("body.envelope", err)
	}
	r, err := a.settlements.Sign(ctx, route.CallerFrom(ctx).Name, n, raw)
	if refused, ok := errors.AsType[*settlement.RefusedError](err); ok {
		return nil, route.NewProblem(http.StatusForbidden, refused.Reason, refused.Why)
	}
	if err != nil {
		return nil, a.Fault(ctx, "store a signed resolution", err)
	}
	return &resolutionOutput{Body: resolutionOf(r)}, nil
}

// signedResolutions returns the stored resolutions that the engine would still accept.
func (a *recoveryAPI) signedResolutions(ctx context.Context, o *op.Op) ([]Resolution, error) {
	if a.settlements == nil {
		return nil, nil
	}
	open, err := a.settlements.Open(ctx, o.Nonce)
	var fit []Resolution
	for _, r := range open {
		u, err := signedop.ParseResolution(r.Envelope)
		if err != nil {
			continue
		}
		if doc := u.UnverifiedResolution(); doc.Attempt == o.Attempt && journal.OnlyFencedSince(ctx, a.Ledger, o, doc.Revision) {
			fit = append(fit, resolutionOf(r))
		}
	}
	return fit, err
}

func resolutionOf(r settlement.Resolution) Resolution {
	v := Resolution{
		Envelope: r.Envelope, SignedBy: []string{}, Needed: r.Approvals.Needed, Missing: r.Approvals.Missing,
		MaySign: append([]string{}, r.Approvals.MaySign...),
	}
	for _, s := range r.Approvals.Signatures {
		if s.Fault == "" {
			v.SignedBy = append(v.SignedBy, s.Person)
		}
	}
	return v
}
