package ops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
)

// A settlement is the output of settle, resolve and void.
type settlement struct {
	Settled *ops.Settled    `json:"settled,omitempty"`
	Signed  *ops.Resolution `json:"signed,omitempty"` // if more people must sign
	apiclient.Failure
}

func postSettlement(ctx context.Context, c *apiclient.Client, path string, body any, again string) (s settlement) {
	s.Settled, s.Failure = apiclient.Post[ops.Settled](ctx, c, path, body, again)
	return s
}

func (a *app) showSettlement(s settlement) error {
	return apiclient.ShowOutcome(a.Console, s, s.Failure, func(w io.Writer) { settledText(w, s.Settled) })
}

func settledText(w io.Writer, r *ops.Settled) {
	state := r.State
	if r.Effect != "" {
		state += ", effect " + r.Effect
	}
	fmt.Fprintf(w, "%s: %s\n", state, console.Plain(r.Detail))
	fmt.Fprintf(w, "  nonce     %s\n", r.NonceShort)
	if r.OpID != "" {
		fmt.Fprintf(w, "  op        %s\n", apiclient.AttemptText(w, r.OpID, r.Attempt))
	}
	follows := "the nonce is spent: this writ never runs again"
	if !r.Spent {
		follows = "the same writ may be submitted ONCE MORE, while it is valid"
	}
	fmt.Fprintf(w, "  follows   %s\n", follows)
}

func newRecoveryResolveCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var retry time.Duration
	cmd := &cobra.Command{
		Use:   "resolve FILE",
		Short: "Submit a signed resolution",
		Long: `Submits a resolution. With --retry it is sent again while the result is undecided. That is safe:
it settles the operation at most once.

Exit codes:
  0  the operation is settled, and the resolution is on record
  1  the resolution could not be submitted, or the service failed
  2  the command line is wrong
  5  refused: the gate's reason is shown, or the resolution is malformed
  8  undecided: the service or the host can't be reached, or recovery is working on the
     operation; try again
  9  the resolution doesn't match the operation (another attempt, newer events, or it has
     ended), or the evidence rules its answer out`,
		Args: console.OneArg("the resolution"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if retry < 0 {
				return console.Usagef("--retry: %s is negative", retry)
			}

			file, err := writfile.ReadFile(args[0])
			if errors.Is(err, fs.ErrNotExist) && apiclient.IsID(args[0]) {
				return fmt.Errorf("%w. This command takes a file from writ recovery sign. "+
					"To settle the op in one step, run writ recovery settle %s", err, apiclient.BareID(args[0]))
			}
			if err != nil {
				return err
			}
			if file.Resolution == nil {
				return fmt.Errorf("read resolution %s: it is a writ: writ submit delivers it", args[0])
			}

			c, err := f.Open()
			if err != nil {
				return err
			}

			const again = "Submit the same resolution again; it settles the op at most once."
			return a.showSettlement(resolve(cmd.Context(), c, file.Nonce(), file.Raw, retry, again))
		},
	}

	f.Register(cmd)
	cmd.Flags().DurationVar(&retry, "retry", 0, "how long to retry while the result is undecided")
	return cmd
}

// resolve submits a resolution, and retries while that may help.
func resolve(ctx context.Context, c *apiclient.Client, n op.Nonce, envelope []byte, retry time.Duration, again string) settlement {
	body := map[string][]byte{"envelope": envelope} // base64 in JSON
	waiting, cancel := context.WithTimeout(ctx, retry)
	defer cancel()
	for {
		s := postSettlement(ctx, c, "/v1/recovery/"+string(n)+"/resolve", body, again)
		if s.Problem != nil {
			s.Code = exitCodeOfResolve(s.Problem)
		}
		if s.Code != console.ExitTryAgain || (clock.System{}).Wait(waiting, time.Second) != nil {
			return s
		}
	}
}

func exitCodeOfResolve(p *route.Problem) int {
	switch {
	case p.Reason == route.Held:
		return console.ExitTryAgain
	case p.Status == http.StatusConflict:
		return console.ExitConflict
	}
	return apiclient.ExitCodeOfProblem(p)
}
