package ops

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func newVoidCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var reason string
	cmd := &cobra.Command{
		Use:   "void ID|FILE.writ --reason TEXT",
		Short: "Void a writ before it runs",
		Long: `Voids a writ: it can never run from then on, whether or not it was submitted. Give the
writ's file or its id. If the service has seen it, the eight digits that lists show are enough.
Voiding again is safe.

Exit codes:
  0  it is void and will never run
  1  the service could not be asked, or failed
  2  the command line is wrong
  3  too late: it is running and may take effect. No other attempt will follow
  5  it is already spent: it has run, or it failed with an effect
  8  undecided: the service can't be reached; void it again`,
		Args: console.OneArg("the writ's id or file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if reason == "" {
				return console.Usagef("--reason is required: why you void it; people and auditors will read it")
			}

			c, err := f.NamingSudoer().Open()
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			c = c.Insisting(a.Console, "the writ may still run")

			n, writ, err := nonceOrWrit(ctx, c, args[0])
			if err != nil {
				return err
			}

			path := "/v1/ops/" + string(n) + "/void" + apiclient.AudienceQuery(writ)
			s := postSettlement(ctx, c, path, map[string]string{"reason": reason}, "Void it again to be certain.")
			if s.Problem != nil {
				s.Code = apiclient.ExitCodeOfVoid(s.Problem)
			}
			if s.Problem != nil && s.Problem.Reason == apiclient.TooOld {
				s.Problem.Detail += ". Nothing was voided, so the writ may still run"
			}
			return a.showSettlement(s)
		},
	}

	f.Register(cmd)
	cmd.Flags().StringVar(&reason, "reason", "", "why, in one line, for the record (required)")
	return cmd
}

// nonceOrWrit accepts the id of an op, an attempt or a request, or a writ file.
func nonceOrWrit(ctx context.Context, c *apiclient.Client, arg string) (op.Nonce, *signedop.Unverified, error) {
	if n, err := op.ParseNonce(arg); err == nil {
		return n, nil, nil
	}
	if apiclient.IsID(arg) && files.Stat(arg) == nil {
		n, err := findOpOrRequest(ctx, c, arg)
		return n, nil, apiclient.WarnIfUnavailable(err, "Nothing was voided, so the writ may still run")
	}
	_, u, err := writfile.ReadWrit(arg)
	if err != nil {
		return "", nil, fmt.Errorf("%q is neither an id nor a readable file: %w", arg, err)
	}
	return u.Nonce(), u, nil
}

// findOpOrRequest completes an id. An open request has no op yet, so it can share its first digits with one unnoticed.
func findOpOrRequest(ctx context.Context, c *apiclient.Client, id string) (op.Nonce, error) {
	n, err := c.FindNonce(ctx, id)
	if errors.Is(err, apiclient.ErrUnknownID) {
		if n, err = c.FindOrder(ctx, id); errors.Is(err, apiclient.ErrUnknownID) {
			err = fmt.Errorf("no op or request has an id that begins with %s. "+
				"If the writ was never submitted, give its file or its complete id (writ inspect)", id)
			err = c.MentionRestore(ctx, err)
		}
		return n, err
	}

	id = apiclient.BareID(id)
	if err != nil || len(id) >= op.OpIDDigits {
		return n, err
	}

	open, err := c.OpenRequests(ctx)
	if err != nil {
		return "", err
	}
	for _, r := range open {
		if r.Nonce != string(n) && strings.HasPrefix(r.Nonce, id) {
			return "", fmt.Errorf("more than one op or request has an id that begins with %s: "+
				"give more digits, which lists have with --json", id)
		}
	}
	return n, nil
}
