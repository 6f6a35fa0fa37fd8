package ops

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

type recoverySignFlags struct {
	writfile.SignFlags

	verdict, effect, role, audience string
	attempt                         int
	revision                        uint64
	offline                         bool

	client apiclient.Flags
}

// A resolutionResult is the output of recovery sign.
type resolutionResult struct {
	*writfile.SignedFile

	Attempt   int              `json:"attempt"`
	Revision  uint64           `json:"revision"`
	Verdict   signedop.Verdict `json:"verdict"`
	Effect    op.Effect        `json:"effect"`
	Audience  string           `json:"audience"`
	ExpiresAt time.Time        `json:"expires_at"`
}

const recoverySignLong = `Makes a resolution: a signed statement about what happened in one attempt of an operation. It is
a file, which takes effect when it is submitted (writ recovery resolve). The operation then ends
with this result, and the resolution stays on record. If your key is on this machine, writ recovery
settle does both in one step.

Before you sign, follow the advice of writ recovery show. Then state what you have seen:

  --verdict succeeded                  it did everything that the writ orders
  --verdict failed --effect none       it did nothing, and nothing of it can still act;
                                       the same writ may then run ONCE MORE
  --verdict failed --effect partial    it did a part
  --verdict failed --effect unknown    it can't be determined

With every effect but none the nonce is spent: the writ never runs again.

The current attempt and newest event are read from the service, and the resolution is only valid
while they are current. Offline, give them with --attempt and --revision, as writ recovery show
prints them, and the complete nonce.`

func newRecoverySignCmd(a *app) *cobra.Command {
	var f recoverySignFlags
	cmd := &cobra.Command{
		Use:   "sign ID --verdict succeeded|failed --effect EFFECT --reason TEXT --key FILE",
		Short: "Write a signed resolution to a file, such as for an offline key",
		Long:  recoverySignLong,
		Example: `  writ recovery sign 6f1c9a0e --verdict failed --effect unknown \
      --requested-by alice --reason "INC-7: node pve1 burned down" --key ~/.ssh/writ_bob`,
		Args: console.OneArg("the id that lists show"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}
			return a.recoverySign(cmd.Context(), f, args[0])
		},
	}

	fl := cmd.Flags()
	fl.StringVar(&f.verdict, "verdict", "", "succeeded or failed (required)")
	fl.StringVar(&f.effect, "effect", "",
		"what it did: none, partial, unknown; done goes with succeeded alone (required with failed)")
	fl.StringVar(&f.Reason, "reason", "", "what you have seen and why you are certain, in one line, for the record (required)")
	fl.StringVar(&f.role, "role", "resolver", "the role in which you sign, as named in the policy; it must have resolve: true")
	fl.StringVar(&f.audience, "audience", "",
		"whose op it is: agent/ledger, as writ serve prints it (default: the service is asked; required offline)")
	fl.IntVar(&f.attempt, "attempt", 0, "offline, with --revision: the attempt that is in flight")
	fl.Uint64Var(&f.revision, "revision", 0, "offline, with --attempt: the number of the newest event of the op")
	f.SignFlags.Register(cmd, "resolution", "NONCE-attemptN.resolution")
	f.client.Register(cmd)
	return cmd
}

// check validates flags.
func (f *recoverySignFlags) check(cmd *cobra.Command) error {
	f.offline = cmd.Flags().Changed("attempt")
	if f.offline != cmd.Flags().Changed("revision") {
		return console.Usagef("--attempt and --revision go together: writ recovery show says both")
	}
	if with := console.Given(cmd, "url", "token-file", "service-ca-file"); f.offline && len(with) > 0 {
		return console.Usagef("%s: with --attempt and --revision the service is not asked; leave it out", with[0])
	}
	if f.verdict == string(signedop.VerdictSucceeded) && f.effect == "" {
		f.effect = string(op.EffectDone)
	}
	switch {
	case f.verdict == "":
		return console.Usagef("--verdict is required: succeeded or failed, as you have seen it")
	case f.verdict != string(signedop.VerdictSucceeded) && f.verdict != string(signedop.VerdictFailed):
		return console.Usagef("--verdict: %q is neither succeeded nor failed", f.verdict)
	case f.effect == "":
		return console.Usagef("--effect is required: none, partial or unknown")
	case f.audience == "" && (f.offline || cmd.Flags().Changed("audience")):
		return console.Usagef("--audience is required: agent/ledger, as writ serve prints it when it starts")
	}
	return f.Check(cmd)
}

func (a *app) recoverySign(ctx context.Context, f recoverySignFlags, nonce string) error {
	res := signedop.Resolution{
		Version: signedop.ResolutionVersion, Audience: f.audience, Attempt: f.attempt, Revision: f.revision,
		Verdict: signedop.Verdict(f.verdict), Effect: op.Effect(f.effect),
		Role: f.role, RequestedBy: f.RequestedBy, Reason: f.Reason,
	}
	var err error
	if res.NotBefore, res.ExpiresAt, err = f.Times(a.Now()); err != nil {
		return err
	}

	var it *ops.RecoveryItem
	if f.offline {
		res.Nonce, err = op.ParseNonce(nonce)
		if err != nil {
			return console.Usagef("%w; offline, the complete nonce is required", err)
		}
	} else if it, err = f.fillFromService(ctx, nonce, &res); err != nil {
		return err
	}
	if err := res.Check(); err != nil {
		return fmt.Errorf("this can't be claimed: %w", err)
	}

	if f.Out == "" {
		f.Out = fmt.Sprintf("%s-attempt%d.resolution", string(res.Nonce)[:8], res.Attempt)
	}
	if err := f.CheckNew(); err != nil {
		return err
	}

	a.showClaim(res, it)
	raw, err := signedop.SealResolution(res)
	if err != nil {
		return err
	}
	signed, err := f.Sign(ctx, a.Console, raw)
	if err != nil {
		return err
	}

	return a.Show(resolutionResult{
		SignedFile: signed,
		Attempt:    res.Attempt,
		Revision:   res.Revision,
		Verdict:    res.Verdict,
		Effect:     res.Effect,
		Audience:   res.Audience,
		ExpiresAt:  res.ExpiresAt,
	}, signed.Text)
}

// fillFromService adds the operation's current state to a resolution.
func (f recoverySignFlags) fillFromService(ctx context.Context, nonce string, res *signedop.Resolution) (*ops.RecoveryItem, error) {
	c, err := f.client.Open()
	if err != nil {
		return nil, err
	}

	s, err := c.Session(ctx)
	switch {
	case f.audience == "" && err != nil:
		return nil, err
	case f.audience == "":
		res.Audience = s.Audience
	case err == nil && s.Audience != f.audience: // without an answer the gate decides
		return nil, fmt.Errorf("--audience %s: the service accepts resolutions for %s: "+
			"leave --audience out, or name the service you mean by --url",
			f.audience, s.Audience)
	}

	it, err := c.FindInFlight(ctx, nonce)
	if err != nil {
		return nil, err
	}
	if err := checkSettleable(it); err != nil {
		return nil, err
	}

	res.Nonce = op.Nonce(it.Nonce)
	res.Attempt = it.Attempt
	res.Revision = *it.Revision
	return &it, nil
}

// checkSettleable rejects an op that has no revision for a resolution to name.
func checkSettleable(it ops.RecoveryItem) error {
	short := op.Nonce(it.Nonce).Short()
	switch {
	case it.Corrupt != "" || it.Revision == nil:
		return fmt.Errorf("op %s can't be settled, its stream is corrupt: %s", short, it.Corrupt)
	case *it.Revision == 0:
		return fmt.Errorf("op %s has not sent anything to the host and will end automatically: there is nothing to settle", short)
	}
	return nil
}

// showClaim prints the resolution before it is signed.
func (a *app) showClaim(res signedop.Resolution, it *ops.RecoveryItem) {
	w := console.SafeWriter{W: a.Err}
	fmt.Fprint(w, "\nRead this before you sign it. The service relies on it.\n\n")
	writfile.DescribeResolution(w, res, a.Now())
	if it == nil {
		fmt.Fprint(w, "\n  The service was not asked: check yourself that operation, attempt and event are correct.\n\n")
		return
	}

	fmt.Fprintln(w)
	adviceText(w, *it)
	warnOfAnswer(w, it.Advice, res.Effect) // the file may be submitted after things have changed
	fmt.Fprintln(w)
}
