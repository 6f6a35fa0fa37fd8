package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

type approveFlags struct {
	sign   writfile.SignatureFlags
	client apiclient.Flags
	host   pvehost.Flags
}

func newApproveCmd(a *app) *cobra.Command {
	var f approveFlags
	cmd := &cobra.Command{
		Use:   "approve ID|GUEST... [--key FILE|--agent-key FINGERPRINT]",
		Short: "Approve requests, after reading what they do",
		Long: `Shows what a request orders and what would be lost, read from the bytes that you sign. Other
statements of the service are shown separately. If you agree, it submits your signature. Once
enough people have approved, the operation runs.

Name a request by the id that writ requests shows, or by its guest. Without a key, it signs with that of
writ login, or with yours in ~/.ssh. Up to 100 requests get one signature, which approves exactly these. If a guest must be shut down
first, approving its request includes the shutdown.

With --config, or --host-url and a token, it also reads the host directly, and signs nothing if
the host differs from the request.

The token needs the scopes submit and read. To sign elsewhere:

  writ approve 6f1c9a0e --pae x.pae
  ssh-keygen -Y sign -n writ-op@v1 -f ~/.ssh/id_ed25519_sk x.pae
  writ approve 6f1c9a0e --attach x.pae.sig --key-pub ~/.ssh/id_ed25519_sk.pub

Exit codes:
  0  the signature counts and is on record, or enough people had approved before
  1  nothing was signed, or the service could not be asked or failed
  2  the command line is wrong
  5  refused: the signature doesn't count, or the request accepts none; the reason is shown
  8  undecided: approve it again, which is safe`,
		Example: `  writ approve web-3
  writ approve 6f1c9a0e --key ~/.ssh/writ_bob
  writ approve 6f1c9a0e --agent-key SHA256:... --config writ.yaml
  writ approve 6f1c9a0e 9b2f4c1d 0e7a53cc --key ~/.ssh/writ_bob`,
		Args: console.SomeArgs("the id of each request, or its guest"),
		RunE: func(cmd *cobra.Command, args []string) error {
			serviceDown := f.client.FindKey(cmd, &f.sign.KeyFlags)
			err := cmp.Or(serviceDown, f.sign.Check(cmd), f.host.Check(cmd))
			if err == nil {
				err = a.approve(cmd.Context(), f, args)
			}
			return withHintForFile(err, args[0])
		},
	}

	f.client.Register(cmd)
	f.client.CompleteRequests(cmd)
	f.host.RegisterBesideService(cmd)
	f.sign.Register(cmd)
	return cmd
}

func (a *app) approve(ctx context.Context, f approveFlags, nonces []string) error {
	c, err := f.client.Open()
	if err != nil {
		return err
	}
	if len(nonces) > 1 {
		c = c.Pacing()
	}

	all, err := reviewAll(ctx, c, nonces)
	if err != nil {
		return err
	}
	if len(all) > 1 {
		return a.approveTogether(ctx, c, f, all)
	}

	v := all[0]
	n, r := v.order.Nonce, v.said
	keyEnd, unknown := checkKey(ctx, c, f.sign.Fingerprint())
	if r.IsWaiting() && unknown != nil {
		return a.showRequest(requestOutcome{Failure: apiclient.Failure{Problem: unknown, Code: console.ExitRefused}}, nil)
	}

	v.printForApprover(a.Err, a.Now())
	a.warnOfNameless(c, &r)
	switch {
	case v.differs != "":
		return fmt.Errorf("nothing is signed: %s. Tell the service's administrator", v.differs)
	case r.Op != nil:
		fmt.Fprintln(a.Err)
		return a.showRequest(requestOutcome{Request: &r}, approvedText)
	case !r.IsOpen():
		fmt.Fprintln(a.Err)
		return a.showRequest(requestOutcome{Request: &r, Failure: apiclient.Failure{Code: console.ExitRefused}}, recordedEndText)
	case v.order.StandingOrder != "":
		fmt.Fprintf(a.Err, "\nIt needs no approval, so nothing is signed. To keep the guest: writ keep %d\n", v.order.Target.Owner())
		return a.showRequest(requestOutcome{Request: &r}, func(io.Writer, *requests.OpRequest) {})
	}

	a.warnOfFreeze(ctx, c, v)
	warnOfKeyEnd(a.Err, keyEnd, v)
	if f.host.Given() {
		if err := compareWithHost(ctx, a.Err, f.host, v, nil); err != nil {
			return f.host.Explain(err)
		}
	}

	if f.sign.PAE != "" {
		pae, err := signedop.PAEOf(v.unsigned)
		if err != nil {
			return err
		}
		res := map[string]any{"nonce": n, "document_sha256": op.DigestOf(r.Document), "pae_file": f.sign.PAE}
		return f.sign.WritePAE(a.Console, pae, signedop.SSHNamespace, "approve "+n.Short(), res)
	}

	signed, err := f.sign.AddTo(ctx, a.Console, v.unsigned)
	if err != nil {
		return err
	}
	o := addSignature(ctx, c, signed, "Approve it again: a signature that is on record already changes nothing.")
	interactive := !a.JSON && console.IsTerminal(a.Out)
	if o.Request == nil || o.Request.IsOpen() || !interactive {
		return a.showRequest(o, approvedText)
	}

	if err := a.showRequest(o, signedText); err != nil {
		return err
	}
	return a.follow(ctx, c, o.Request)
}

// follow shows how the operation of an approved request ends.
func (a *app) follow(ctx context.Context, c *apiclient.Client, r *requests.OpRequest) error {
	if opOf(r).Code != console.ExitInFlight {
		return nil
	}
	fmt.Fprintln(a.Err, "Waiting for its end. Ctrl-C stops waiting, and the operation goes on.")
	r, err := awaitRequest(ctx, c, r, clock.System{}.Wait)
	if errors.Is(err, console.ErrInterrupted) {
		return nil
	}
	if err != nil {
		return err
	}
	endedText(console.SafeWriter{W: a.Out}, r)
	return nil
}

// approvedText prints the result of an approval. If the operation is approved and hasn't ended, it says how to follow it.
func approvedText(w io.Writer, r *requests.OpRequest) {
	signedText(w, r)
	if s := r.OrderStatus(); opOf(r).Code == console.ExitInFlight && !s.LacksApprovals() && !onlyAwaitsDay(r) {
		fmt.Fprintln(w, followAdvice(r))
	}
}

func signedText(w io.Writer, r *requests.OpRequest) {
	short := op.Nonce(r.Nonce).Short()
	if r.IsOpen() {
		fmt.Fprintf(w, "signed: request %s\n", short)
		brief := *r
		if r.OrderStatus().Guest == bin.StateWaiting { // the line about its day says enough
			brief.Wait = nil
		}
		if onlyAwaitsDay(r) {
			brief.Why = "for that date; enough people have signed. " + followAdvice(r)
		}

		signersText(w, &brief)
		if r.NeverRuns() {
			endedText(w, r)
		}
		return
	}
	fmt.Fprintf(w, "request %s has all signatures that it needs, and is %s\n", short, r.Word())
	if r.Op != nil {
		requestedOpText(w, r)
	} else {
		guestText(w, r)
	}
}

// withHintForFile explains an error if people have named a signed file in place of a request.
func withHintForFile(err error, given string) error {
	info := files.Stat(given)
	if err == nil || errors.As(err, new(*console.ExitError)) || info == nil || !info.Mode().IsRegular() {
		return err
	}
	if _, unreadable := writfile.ReadFile(given); unreadable != nil {
		return err
	}
	return fmt.Errorf("%w. To add your signature to a file, run writ cosign %s", err, files.ShellWord(given))
}
