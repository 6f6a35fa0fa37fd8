package ops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/signedop"
)

const recoverySettleLong = `Shows what writ knows about an operation with an unknown outcome. Then it signs your answer, and
submits it. It asks for anything that you leave out.

  done     it did everything that was ordered
  partial  it did a part
  none     it did nothing, and nothing of it can still act: the same writ may run ONCE MORE
  unknown  you can't tell

writ refuses an answer that the evidence rules out. If your role needs several people, each of
them runs this command with the same answer. Without a key, it signs with that of writ login, or
with yours in ~/.ssh. For a key on another machine, use writ recovery sign.

Exit codes:
  0  the operation is settled, or your signature is on record and others must sign
  1  nothing was signed, or the service could not be asked or failed
  2  the command line is wrong
  5  refused: your signature doesn't count; the reason is shown
  8  undecided: run it again, which is safe
  9  the answer is not possible, or the operation has ended`

// settleRetry is how long settle waits for a service that is busy with the op, or has just started.
const settleRetry = 30 * time.Second

type settleFlags struct {
	key                       writfile.KeyFlags
	client                    apiclient.Flags
	reason, role, requestedBy string
	yes                       bool
}

func newRecoverySettleCmd(a *app) *cobra.Command {
	var f settleFlags
	cmd := &cobra.Command{
		Use:   "settle ID|GUEST [done|partial|none|unknown]",
		Short: "Say what happened to an op whose outcome is unknown",
		Long:  recoverySettleLong,
		Example: `  writ recovery settle web-1
  writ recovery settle 6f1c9a0e unknown --reason "INC-7: pve1 burned down" --yes`,
		Args: console.SomeArgs("the id that writ recovery shows, or the guest"),
		RunE: func(cmd *cobra.Command, args []string) error {
			answer, err := f.check(cmd, args[1:])
			if err != nil {
				return err
			}

			_ = f.client.FindKey(cmd, &f.key) // the command asks the service before it needs a key
			return a.settle(cmd.Context(), f, args[0], answer)
		},
	}

	fl := cmd.Flags()
	fl.StringVar(&f.reason, "reason", "", "what you have seen, in one line, for the record")
	fl.StringVar(&f.role, "role", "", "the role in which you sign (default: your role with resolve: true)")
	fl.StringVar(&f.requestedBy, "requested-by", "", "the person who asked you to settle it (default: you, if the role allows that)")
	fl.BoolVarP(&f.yes, "yes", "y", false, "do not ask before signing")
	f.key.Register(cmd)
	f.client.Register(cmd)
	return cmd
}

// check validates the flags, and returns the answer; empty if the command line has none.
func (f *settleFlags) check(cmd *cobra.Command, answers []string) (op.Effect, error) {
	if err := console.OneOf(cmd, "key", "agent-key"); err != nil {
		return "", err
	}

	switch {
	case len(answers) > 1:
		return "", console.Usagef("%q is one argument too many: put a reason of several words in quotes", answers[1])
	case len(answers) == 1:
		return parseAnswer(answers[0])
	case f.yes:
		return "", console.Usagef("--yes needs the answer after the id: %s", console.List(job.Effects()))
	}
	return "", nil
}

func parseAnswer(typed string) (op.Effect, error) {
	answer := op.Effect(strings.ToLower(strings.TrimSpace(typed)))
	if !slices.Contains(job.Effects(), answer) {
		return "", console.Usagef("%q is not an answer: give one of %s", typed, console.List(job.Effects()))
	}
	return answer, nil
}

func (a *app) settle(ctx context.Context, f settleFlags, given string, answer op.Effect) error {
	c, err := f.client.Open()
	if err != nil {
		return err
	}
	it, err := c.FindInFlight(ctx, given)
	if err != nil {
		return a.explainEnded(ctx, c, given, err)
	}

	w := console.SafeWriter{W: a.Err}
	adviceText(w, it)
	if answer == "" {
		if answer, err = a.askAnswer(ctx, it.Advice); err != nil {
			return err
		}
	}
	if why := it.Advice.WhyRefused(answer); why != "" {
		if wait := it.NextCheck.Sub(a.Now()); wait > 0 && answer == op.EffectDone {
			why += fmt.Sprintf(". If the target has just changed, try again after writ's next check, in %s", wait.Round(time.Second))
		}
		return a.refuse(route.Conflict, why)
	}

	draft, err := a.draftResolution(ctx, c, f, it, answer)
	if refused, ok := errors.AsType[*refusal.RefusedError](err); ok {
		return a.refuse(refused.Reason, refused.Why)
	}
	if err != nil {
		return err
	}

	fmt.Fprint(w, "\nRead this before you sign it. The service relies on it.\n\n")
	writfile.DescribeResolution(w, draft.document, a.Now())
	warnOfAnswer(w, it.Advice, answer)
	fmt.Fprintln(w)

	signed, err := a.signDraft(ctx, f, draft)
	if err != nil {
		return err
	}
	return a.submitSignature(ctx, c, draft.document, signed)
}

// explainEnded says how an op has ended that isn't in the queue. If it can't, it returns the error of the search.
func (a *app) explainEnded(ctx context.Context, c *apiclient.Client, given string, notFound error) error {
	n, err := c.FindNonce(ctx, given)
	var o ops.Op
	if err != nil || c.Get(ctx, "/v1/ops/"+string(n), &o) != nil || len(o.Attempts) == 0 {
		return notFound
	}
	last := o.Attempts[len(o.Attempts)-1]
	if last.Ended.IsZero() {
		return notFound
	}

	why := "has " + last.Outcome + ", so there is nothing to settle"
	for _, e := range o.Events {
		event, _ := op.Decode(e.Type, e.Data) // an unreadable event settles nothing
		if resolved, effect := op.ResolutionIn(event); resolved != nil && op.HeaderOf(event).Attempt == last.Attempt {
			why = "is " + job.SettledText(resolved, effect)
		}
	}
	return a.refuse(route.Conflict, fmt.Sprintf("op %s %s", n.Short(), why))
}

// refuse ends the command before anything is signed, with the exit code that the service's refusal would have.
func (a *app) refuse(reason, why string) error {
	why += ". Nothing was signed"
	f := apiclient.Failure{Problem: route.NewProblem(http.StatusForbidden, reason, why), Code: console.ExitRefused}
	if reason == route.Conflict {
		f = apiclient.Failure{Problem: route.NewProblem(http.StatusConflict, reason, why), Code: console.ExitConflict}
	}
	return a.showSettlement(settlement{Failure: f})
}

// askAnswer has no default, because the signer must have looked.
func (a *app) askAnswer(ctx context.Context, advice *job.Advice) (op.Effect, error) {
	possible := strings.Join(advice.Possible(), ", ")
	if possible == "" {
		return op.EffectUnknown, nil // its refusal says why no answer is possible
	}
	if !a.CanAsk() {
		return "", console.Usagef("without a terminal, give the answer after the id: %s", possible)
	}

	for try := 1; ; try++ {
		typed, err := a.Ask(ctx, "Your answer ("+possible+")", "")
		if err != nil {
			return "", err
		}

		answer, err := parseAnswer(typed)
		if err == nil || try == console.Tries {
			return answer, err
		}
		a.Say("%v", err)
	}
}

// signDraft returns the resolution with the caller's signature, if they agree.
func (a *app) signDraft(ctx context.Context, f settleFlags, draft resolutionDraft) ([]byte, error) {
	if draft.needsNoSignature {
		return draft.envelope, a.Agree(ctx, f.yes, "It needs no further signature from you. Submit it?")
	}
	if err := a.Agree(ctx, f.yes, "Sign it?"); err != nil {
		return nil, err
	}

	signer, done, err := f.key.Open(ctx, a.Console)
	if err != nil {
		return nil, err
	}
	defer done()
	return signedop.Cosign(draft.envelope, signer)
}

// submitSignature stores a signature for the next person. The last one settles the op.
func (a *app) submitSignature(ctx context.Context, c *apiclient.Client, doc signedop.Resolution, signed []byte) error {
	const again = "Run the same command again. It settles the op at most once."

	var s settlement
	body := map[string][]byte{"envelope": signed}
	s.Signed, s.Failure = apiclient.Post[ops.Resolution](ctx, c, "/v1/recovery/"+string(doc.Nonce)+"/signatures", body, again)
	if s.Signed != nil && s.Signed.Missing == "" {
		a.Say("writ is checking the host again. If that doesn't answer, this can take two minutes.")
		return a.showSettlement(resolve(ctx, c, doc.Nonce, s.Signed.Envelope, settleRetry, again))
	}

	return apiclient.ShowOutcome(a.Console, s, s.Failure, func(w io.Writer) {
		fmt.Fprintf(w, "signed: op %s is not settled yet: %s\n", doc.Nonce.Short(), s.Signed.Missing)
		fmt.Fprintf(w, "Ask %s to run:\n", strings.Join(s.Signed.MaySign, " or "))
		fmt.Fprintf(w, "  writ recovery settle %.8s %s\n", string(doc.Nonce), doc.Effect)
	})
}
