package approvals

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

type requestFlags struct {
	client        apiclient.Flags
	what          writfile.Flags
	reason, role  string
	validFor, in  time.Duration
	strict, wait  bool
	now, shutDown bool
}

func newRequestCmd(a *app) *cobra.Command {
	var f requestFlags
	cmd := &cobra.Command{
		Use:   "request [--class CLASS] GUEST...|--volume ID|--pool KIND/NAME|--disk DEVICE --reason TEXT",
		Short: "Request a destructive operation, which other people approve",
		Long: `Asks for an operation. The service reads the target and what would be lost, and keeps the request
until enough people have approved it (writ approve). Then it runs once. Asking needs no key, only
a token with the scope request.

If the policy says undo, a guest to destroy waits in the recycle bin first (writ bin, writ keep).

Name guests by their names or numbers, or with --qemu 105,107,110-115 or --lxc. For several volumes or
backups, repeat --volume. Each gets a request of its own, and people can approve them together.

The requester is the token's owner (writ token create --owner), or its name. With sudo on the
service's machine it is $SUDO_USER, or --as.

Exit codes:
  0  the request exists; with --wait: the operation has taken effect
  1  the service could not be asked, or failed
  2  the command line is wrong
  5  refused, with the reason; with --wait also: it can never run, or is stranded
  6  the target doesn't exist, or doesn't allow the operation in its state
  8  undecided: check writ requests ls before you ask again
With --wait also:
  3  interrupted; the request stays open
  4  indeterminate: it may have taken effect; people must check (writ recovery ls)
  7  the host refused, or its task failed; the effect is shown
  9  it has taken effect, but left volumes behind, which are shown`,
		Example: `  writ request web-3 --reason 'OPS-123: retire web-3'
  writ request --class snapshot-rollback --qemu 105 --snapshot before-upgrade \
      --reason 'OPS-124: undo' --wait
  writ request --qemu 201-235 --shut-down --reason 'OPS-126: retire the old runners'
  writ request --in 14d --qemu 106 --reason 'OPS-125: the new shop is live'`,
		Args: writfile.GuestArgs(signedop.MaxBatch),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.findGuests(cmd.Context(), args); err != nil {
				return err
			}
			bodies, err := f.bodies()
			switch {
			case err != nil:
				return err
			case f.wait && len(bodies) > 1:
				return console.Usagef("--wait is for one request: leave it out, and see writ requests ls")
			}

			c, err := f.client.Open()
			if err != nil {
				return err
			}
			if len(bodies) > 1 {
				return a.requestSeveral(cmd.Context(), c, bodies)
			}
			return a.request(cmd.Context(), c, f, bodies[0])
		},
	}

	f.client.Register(cmd)
	f.what.Register(cmd, op.GuestDestroy)
	f.what.AllowSeveral(cmd)
	f.client.CompleteGuests(cmd)

	fl := cmd.Flags()
	fl.StringVar(&f.reason, "reason", "", "why, in one line: people read it before they sign (required)")
	fl.StringVar(&f.role, "role", "", "the role in which people approve (default: the one that needs the fewest)")
	fl.DurationVar(&f.validFor, "valid-for", 0,
		"how long people have to sign, such as 8h or 2d (default: as the role allows, a day at most, or a week if the guest waits)")
	fl.DurationVar(&f.in, "in", 0, "let the approved operation wait, such as 12h or 14d; "+
		"--valid-for begins then, and withdrawing the request keeps the target")
	fl.BoolVar(&f.strict, "strict", false, "expect every detail of a guest, so that any change to it voids the request")
	fl.BoolVar(&f.now, "now", false, "destroy the guest at once, even if it is in the recycle bin, if the policy allows that")
	fl.BoolVar(&f.shutDown, "shut-down", false, "shut down the guest first, if it is running (with --timeout and --force-stop)")
	fl.BoolVar(&f.wait, "wait", false, "wait until it is approved and has run")
	return cmd
}

// findGuests makes the guests with these names or numbers the targets. If one is unclear, nothing is requested.
func (f *requestFlags) findGuests(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	c, err := f.client.Open()
	if err != nil {
		return err
	}
	guests, err := c.FindGuests(ctx, names...)
	if err == nil {
		f.what.SetGuests(guests...)
	}

	if !errors.Is(err, writfile.ErrNoSuchGuest) {
		return err
	}

	if at := slices.IndexFunc(names, vmidList.MatchString); at >= 0 {
		return fmt.Errorf("%w\nFor a list of numbers, write --qemu %[2]s, or --lxc %[2]s for containers", err, names[at])
	}
	if mayBeSplit := len(names) > 1 && len(strings.Fields(f.reason)) == 1; mayBeSplit {
		return fmt.Errorf("%w\nIf that word belongs to --reason, put the whole reason in quotes", err)
	}
	return err
}

// vmidList matches lists such as 105,110-115. An argument is never expanded, because a guest may have such a name.
var vmidList = regexp.MustCompile(`^\d+([,-]\d+)+$`)

// bodies returns the body of each request.
func (f *requestFlags) bodies() ([]client.Request, error) {
	intents, err := f.what.Intents()
	if err != nil {
		return nil, err
	}
	switch in := intents[0]; {
	case in.Class.Benign():
		return nil, console.Usagef("--class %s: it is benign and needs no approval: writ submit --class %s", in.Class, in.Class)
	case f.reason == "":
		return nil, console.Usagef("--reason is required: people read it before they sign")
	case f.validFor < 0 || f.validFor%time.Second != 0:
		return nil, console.Usagef("--valid-for: %s is not a time in whole seconds", f.validFor)
	case f.in < 0 || f.in%time.Second != 0:
		return nil, console.Usagef("--in: %s is not a time in whole seconds", f.in)
	}

	body := client.Request{Reason: f.reason, Role: f.role, Strict: f.strict, ShutDown: f.shutDown, AtOnce: f.now}
	if f.validFor > 0 {
		body.ValidFor = f.validFor.String()
	}
	if f.in > 0 {
		body.In = f.in.String()
	}

	bodies := make([]client.Request, len(intents))
	for i, in := range intents {
		bodies[i] = body
		bodies[i].Intent = in
	}
	return bodies, nil
}

const checkBeforeRepeating = "Check writ requests ls before you ask again: that would be another request."

func (a *app) request(ctx context.Context, c *apiclient.Client, f requestFlags, body client.Request) error {
	made := makeRequest(ctx, c, body)
	show := func(w io.Writer, r *requests.OpRequest) {
		madeText(w, r, f.wait)
		if link := c.RequestLink(ctx, op.Nonce(r.Nonce)); link != "" && r.IsWaiting() {
			fmt.Fprintf(w, "      or open %s\n", link)
		}
	}
	err := a.showRequest(made, show)
	a.warnOfNameless(c, made.Request)
	if made.Code == console.ExitRefused && !a.JSON {
		adviseOnParams(ctx, console.SafeWriter{W: a.Err}, c, &f.what, body.Intent)
	}
	if err != nil || !f.wait {
		return err
	}

	r, err := awaitRequest(ctx, c, made.Request, clock.System{}.Wait)
	short := op.Nonce(r.Nonce).Short()
	if errors.Is(err, console.ErrInterrupted) {
		fmt.Fprintf(a.Err, "The request stays open: "+
			"see writ requests show %s, or withdraw it with writ requests withdraw %s.\n", short, short)
		return console.ExitWith(console.ExitInFlight)
	}
	if err != nil {
		return fmt.Errorf("can't wait for the request, which stays open: %w", err)
	}
	end := requestOutcome{Request: r, Failure: apiclient.Failure{Code: opOf(r).Code}}
	return a.showRequest(end, recordedEndText)
}

// requestSeveral makes a request for each guest or volume.
func (a *app) requestSeveral(ctx context.Context, c *apiclient.Client, bodies []client.Request) error {
	var all outcomes
	var made []*requests.OpRequest
	var ids []string
	for o := range makeRequests(ctx, c, bodies) {
		if o.Request != nil {
			made = append(made, o.Request)
			ids = append(ids, op.Nonce(o.Request.Nonce).Short())
		}
		if err := a.addOutcome(&all, o, requestedText); err != nil {
			return err
		}
	}
	if len(made) > 0 && !a.JSON {
		fmt.Fprintf(a.Out, "Next: they run writ approve %s --key FILE\n", strings.Join(ids, " "))
	}
	a.warnOfNameless(c, made...)
	return a.showOutcomes(all)
}

// makeRequests makes some requests in their order. A template is refused until its clones are in the recycle bin, so it is tried
// again after the others.
func makeRequests(ctx context.Context, c *apiclient.Client, bodies []client.Request) iter.Seq[requestOutcome] {
	return func(yield func(requestOutcome) bool) {
		for isLastTry := false; len(bodies) > 0; {
			var templates []client.Request
			for _, body := range bodies {
				o := makeRequest(ctx, c, body)
				if o.Problem != nil && o.Problem.Reason == request.ReasonHasClones && !isLastTry {
					templates = append(templates, body)
				} else if !yield(o) {
					return
				}
			}
			isLastTry, bodies = len(templates) == len(bodies), templates
		}
	}
}

func madeText(w io.Writer, r *requests.OpRequest, waits bool) {
	requestedText(w, r)
	if !r.IsWaiting() { // its guest was started meanwhile, for example
		return
	}
	if waits {
		fmt.Fprintf(w, "Waiting until they run writ approve %s --key FILE\n", op.Nonce(r.Nonce).Short())
		return
	}
	fmt.Fprintf(w, "Next: they run writ approve %s --key FILE\n", op.Nonce(r.Nonce).Short())
}

// requestedText prints a new request.
func requestedText(w io.Writer, r *requests.OpRequest) {
	obstaclesText(w, r)
	hasWarnings := r.Plan != nil && len(r.Plan.Warnings) > 0
	hasNotes := hasWarnings || r.GuestInBin || r.GuestWaits || !r.KeptAt.IsZero()
	if len(r.Obstacles) > 0 || hasNotes || len(planWarnings(r)) > 0 {
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "requested: %s of %s, by %s\n", r.Class, apiclient.TargetText(r.Target, r.Name), r.RequestedBy)
	fmt.Fprintf(w, "  nonce     %s\n", r.Nonce)
	signersText(w, r)
	if !r.IsWaiting() {
		endedText(w, r)
	}
}

// requestedOpText prints the outcome of a request's operation.
func requestedOpText(w io.Writer, r *requests.OpRequest) {
	o := opOf(r)
	o.OfRequest = true
	o.Text(w)
	if o.Problem != nil && o.Problem.Effect == string(op.EffectNone) && !r.OrderStatus().MayHaveRun {
		fmt.Fprintln(w, "Nothing was done, and this request has ended. If the operation is still wanted, request it again.")
	}
	if guest := apiclient.WaitState(*r); guest.Active() && guest != bin.StateDestroying {
		guestText(w, r)
	}
}

// endedText prints how a request and its operation have ended.
func endedText(w io.Writer, r *requests.OpRequest) { endText(w, r, r.Word()) }

// recordedEndText is endedText for the commands whose first word released scripts read. That word is the state on record.
//
//nolint:forbidigo // released output
func recordedEndText(w io.Writer, r *requests.OpRequest) {
	if r.IsOpen() { // it is stranded
		endedText(w, r)
	} else {
		endText(w, r, r.State)
	}
}

func endText(w io.Writer, r *requests.OpRequest, word string) {
	if r.Op != nil {
		requestedOpText(w, r)
		return
	}
	end := word
	if word == r.Word() && r.OrderStatus().KeepCameTooLate() {
		end = request.TriedToKeep(r.EndedBy, r.Name)
	} else if r.EndedBy != "" {
		end += " by " + r.EndedBy
	}
	fmt.Fprintf(w, "%s: %s\n", end, console.Reason(r.Why, hasPersonsReason(r)))
	if s := r.OrderStatus(); s.MayHaveRun && r.Why != request.MayHaveRunDetail {
		fmt.Fprintf(w, "  CAREFUL   %s\n", console.OneLine(s.Remedy))
	}
	if word != r.Word() {
		fmt.Fprintf(w, "  outcome   %s\n", r.Word())
	}
	if word != string(request.PhaseStranded) { // which is the guest's state, too
		guestText(w, r)
	}
}
