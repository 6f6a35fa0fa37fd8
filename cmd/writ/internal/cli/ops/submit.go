package ops

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

type submitFlags struct {
	client apiclient.Flags
	what   writfile.Flags
	intent string
	wait   time.Duration
	retry  time.Duration
}

func newSubmitCmd(a *app) *cobra.Command {
	var f submitFlags
	cmd := &cobra.Command{
		Use:   "submit FILE.writ | --class CLASS --qemu VMID|--lxc VMID",
		Short: "Submit a writ, or run an op that needs no signature",
		Long: `Submits a writ file. Submitting it again is safe: it takes effect at most once. With --retry it is
sent again while the service can't be reached, asks to wait, or is finding out by itself what
became of a lost call. If that call had no effect, a new attempt follows.

With --class it runs a benign operation, which destroys nothing and needs no writ if the policy
allows it for the caller's token. Sent twice it runs twice, so it is never retried.

Exit codes:
  0  it has taken effect, now or before
  1  it could not be submitted, or the service failed
  2  the command line is wrong
  3  it was still running when --wait was over
  4  indeterminate: it may have taken effect; writ recovery show ID says what to do
  5  refused: the gate's reason is shown, or the writ is malformed, or its nonce is spent
  6  the target differs from what the writ expects; nothing was done
  7  the host refused, or its task failed; the effect is shown
  8  undecided: the service or the host can't be reached, or the queue is full; submit the
     same writ again (for a benign operation, check writ ops ls --all first)
  9  it has taken effect, now or before, but left volumes behind: check their storage, then
     remove them`,
		Example: `  writ submit guest-destroy-105-6f1c9a0e.writ
  writ submit --class snapshot-create --qemu 105 --node pve1 --snapshot before-upgrade
  writ submit --class backup-create --lxc 106 --node pve1 --storage backups`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("class") {
				return console.NoArgs(cmd, args)
			}
			return console.OneArg("the writ")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			if len(args) == 0 {
				d, err := f.benign(cmd.Context())
				if err != nil {
					return err
				}
				return a.submit(cmd.Context(), f, d)
			}

			if odd := console.Given(cmd, writfile.FlagNames()...); len(odd) > 0 {
				return console.Usagef("%s: can't be combined with a writ file", odd[0])
			}
			d, err := readSubmission(args[0], f.intent)
			if err != nil {
				return err
			}
			return a.submit(cmd.Context(), f, d)
		},
	}

	f.client.Register(cmd)
	f.what.Register(cmd, "")
	writfile.HideSignedFlags(cmd)
	f.client.CompleteGuests(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.intent, "intent", "", "file with the intent as JSON (default: what the writ itself says)")
	fl.DurationVar(&f.wait, "wait", 30*time.Second, "how long to wait for the end of the op, at most 5m; 0 does not wait")
	fl.DurationVar(&f.retry, "retry", 0, "how long to retry while the result is undecided")
	return cmd
}

// A submission is an intent with its writ.
type submission struct {
	Intent   op.Intent
	Envelope []byte // empty for a benign op
}

// benign returns the submission of a benign operation.
func (f *submitFlags) benign(ctx context.Context) (submission, error) {
	in, err := f.what.Intent()
	switch {
	case err != nil:
		return submission{}, err
	case !in.Class.Benign():
		return submission{}, console.Usagef(
			"--class %s: it is ordered by a writ: writ sign --class %s, then writ submit FILE", in.Class, in.Class)
	case f.intent != "":
		return submission{}, console.Usagef("--intent goes with a writ only")
	case f.retry > 0:
		return submission{}, console.Usagef("--retry: a benign op that was sent twice can be done twice; " +
			"look at writ ops ls, then ask again")
	}
	if in.Target.Node == "" && in.Target.Guest != nil {
		if in.Target.Node, err = f.findNode(ctx, *in.Target.Guest); err != nil {
			return submission{}, err
		}
	}
	if err := in.Check(); err != nil {
		return submission{}, console.Usagef("%v", err)
	}
	return submission{Intent: in}, nil
}

// findNode asks the service for a guest's node. It is a hint: the operation follows a guest that
// migrates.
func (f *submitFlags) findNode(ctx context.Context, g op.Guest) (string, error) {
	c, err := f.client.Open()
	if err != nil {
		return "", err
	}
	var list ops.GuestList
	if err := c.Get(ctx, "/v1/guests", &list); err != nil {
		return "", fmt.Errorf("the node of %s %d is unknown, so give --node: %w", g.Type, g.VMID, err)
	}
	for _, found := range list.Guests {
		switch {
		case found.VMID != g.VMID:
		case found.Type != string(g.Type):
			return "", console.Usagef(
				"--%s %d: the host has a guest of type %s under this VMID: use --%s if it is the one you mean",
				g.Type, g.VMID, found.Type, found.Type)
		default:
			return found.Node, nil
		}
	}
	return "", fmt.Errorf("--%s %d: the service sees no such guest", g.Type, g.VMID)
}

// check validates flags.
func (f *submitFlags) check() error {
	if f.wait < 0 || f.wait > ops.MaxWait {
		return console.Usagef("--wait: %s is not between 0s and %s", f.wait, ops.MaxWait)
	}
	if f.retry < 0 {
		return console.Usagef("--retry: %s is negative", f.retry)
	}
	return nil
}

func (a *app) submit(ctx context.Context, f submitFlags, d submission) error {
	c, err := f.client.Open()
	if err != nil {
		return err
	}
	result := submit(ctx, c, d, f.wait)
	if f.retry > 0 {
		result = a.submitAgain(ctx, c, d, f, result)
	}
	if err := a.Show(result, result.Text); err != nil {
		return err
	}
	if result.Code != console.ExitOK {
		return console.ExitWith(result.Code)
	}
	return nil
}

func readSubmission(path, intentPath string) (submission, error) {
	if intentPath == "" {
		raw, u, err := writfile.ReadWrit(path)
		if errors.Is(err, fs.ErrNotExist) {
			return submission{}, fmt.Errorf("%w\nCheck the path, or make the file with writ sign", err)
		}
		if err != nil {
			return submission{}, err
		}
		return submission{Intent: u.UnverifiedDocument().Intent(), Envelope: raw}, nil
	}
	// With a separate intent the service checks the file.
	raw, err := files.Read(path, signedop.MaxEnvelopeBytes)
	if err != nil {
		return submission{}, err
	}
	text, err := files.ReadText(intentPath, files.MaxYAMLBytes)
	if err != nil {
		return submission{}, err
	}
	d := submission{Envelope: raw}
	if err := op.Unmarshal(text, &d.Intent); err != nil {
		return submission{}, fmt.Errorf("intent %s: %w", intentPath, err)
	}
	return d, nil
}

func submit(ctx context.Context, c *apiclient.Client, d submission, wait time.Duration) apiclient.OpOutcome {
	// The service answers when the wait is over.
	ctx, cancel := context.WithTimeout(ctx, wait+2*time.Minute)
	defer cancel()
	out := apiclient.OpOutcome{Tries: 1, Benign: len(d.Envelope) == 0}
	answer, err := c.API().SubmitIntent(ctx, d.Intent, d.Envelope, wait)
	switch {
	case errors.As(err, &out.Problem):
		out.Code, out.Again = apiclient.ExitCodeOfProblem(out.Problem), route.RetryAfterIn(out.Problem.GetHeaders())
	case err != nil:
		out.Error, out.Code = err.Error(), apiclient.ExitCodeOfError(err)
		out.Misdirected = errors.Is(err, client.ErrHostsAddress)
	default:
		out.Answer, out.Code = answer, apiclient.ExitCodeOfAnswer(answer)
	}

	if out.Code == console.ExitIndeterminate {
		order, _ := c.API().Order(ctx, answer.OpID, "") // a token may lack the scope read
		out.Advice = order.Advice
	}
	return out
}

// mayEndByRetry reports whether submitting the writ again may bring another answer without people.
func mayEndByRetry(last apiclient.OpOutcome, now time.Time) bool {
	switch {
	case last.Code != console.ExitIndeterminate:
		return last.Code == console.ExitTryAgain
	case last.Advice != nil:
		return last.Advice.EndsAlone()
	}
	return now.Sub(last.Answer.Since) < recoveryqueue.UsualRecovery
}

// submitAgain retries while that may help.
func (a *app) submitAgain(
	ctx context.Context, c *apiclient.Client, d submission, f submitFlags, last apiclient.OpOutcome,
) apiclient.OpOutcome {
	trying, cancel := context.WithTimeout(ctx, f.retry)
	defer cancel()
	pause := 250 * time.Millisecond
	for tries := 1; mayEndByRetry(last, a.Now()); tries++ {
		if (clock.System{}).Wait(trying, max(pause, last.Again)) != nil {
			break
		}
		pause = min(2*pause, 15*time.Second)
		// --retry bounds the start of a try, not its end.
		last = submit(ctx, c, d, f.wait)
		last.Tries = tries + 1
	}
	return last
}
