package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/powerchange"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// cleanupFlags say whether a new client may clean up its own guests or snapshots, under a standing order.
type cleanupFlags struct {
	undo, person      string
	perDay            int
	yes, ownSnapshots bool
	snapshots         []string
	perDayFlag        *pflag.Flag
	key               writfile.KeyFlags
	policy            policychange.Options
}

func (f *cleanupFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.undo, "undo", "", "sign a standing order: the client's own guests are destroyed after this time "+
		"in the recycle bin, such as 14d; or none")
	fl.IntVar(&f.perDay, "per-day", standingpreset.PerDay, "limit of that standing order; further removals need approval")
	f.perDayFlag = fl.Lookup("per-day")
	fl.StringArrayVar(&f.snapshots, "snapshots", nil, fmt.Sprintf("sign a standing order: the client may delete anyone's snapshots "+
		"with these `names`, such as 'auto*', by default %d a day", standingpreset.SnapshotsPerDay))
	fl.BoolVar(&f.ownSnapshots, "own-snapshots", false, fmt.Sprintf("sign a standing order: the client may delete only the snapshots "+
		"that it makes through the gateway, by default %d a day", standingpreset.SnapshotsPerDay))
	fl.StringVar(&f.person, "as", "", "your name in the policy (default: $SUDO_USER, or the owner of the key)")
	fl.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	f.key.Register(cmd)
	f.policy.Register(fl)
}

// rotationFlag returns the flag that asks for an order for rotating snapshots; "" if none does.
func (f *cleanupFlags) rotationFlag() string {
	switch {
	case len(f.snapshots) > 0:
		return "--snapshots"
	case f.ownSnapshots:
		return "--own-snapshots"
	}
	return ""
}

// A cleanupPlan is a change of the policy and a standing order, to which the user has agreed.
type cleanupPlan struct {
	change  *policychange.Change
	effect  policychange.Effect
	signing *standingpreset.Signing
}

// planCleanup offers the standing order, and changes nothing. It returns nil if the user wants none.
//
//nolint:nilnil // no order is no error
func (a *app) planCleanup(ctx context.Context, c *config.Config, f cleanupFlags, client string) (*cleanupPlan, error) {
	asks := a.CanAsk() && !f.yes
	rotates := f.rotationFlag() != ""
	offers, withUndo := f.undo == "" && !rotates, f.undo != "" && !strings.EqualFold(f.undo, "none")
	switch {
	case withUndo && rotates:
		return nil, console.Usagef("--undo and %s make different standing orders: run the command once for each", f.rotationFlag())
	case f.ownSnapshots && len(f.snapshots) > 0:
		return nil, console.Usagef("--snapshots and --own-snapshots exclude each other: use --snapshots if the tool's names have a prefix")
	case !withUndo && !rotates && (!offers || !asks):
		return nil, nil
	}

	terms := standingpreset.Terms{Client: client, PerDay: f.perDay}
	if f.perDay < 1 || f.perDay > signedop.MaxLimitOps {
		return nil, console.Usagef("--per-day: %d is not from 1 to %d", f.perDay, signedop.MaxLimitOps)
	}
	names, err := parseSnapshotNames(f.snapshots)
	if err != nil {
		return nil, err
	}

	change, err := policychange.Open(ctx, c, f.policy)
	if err == nil {
		change.WarnAtStandby(a.Console)
	}
	if err == nil && change.Service() == nil {
		err = errors.New("a standing order needs the running service: start it, and run this command as root on its machine")
	}
	if err != nil && offers {
		return nil, nil // naming a client needs no service
	}

	if offers {
		withUndo, err = a.offerCleanup(ctx, &f, client, change.Document())
	}
	switch {
	case err != nil, !withUndo && f.rotationFlag() == "":
		return nil, err
	case !withUndo:
		if !f.perDayFlag.Changed {
			f.perDay = standingpreset.SnapshotsPerDay
		}
		rotation, err := standingpreset.AllowRotation(change, client, f.perDay, names)
		if err != nil {
			return nil, console.Usagef("%s: %v", f.rotationFlag(), err)
		}
		return a.agreeToCleanup(ctx, c, f, rotation, change)
	}

	if terms.Undo, err = text.ParseDuration(f.undo); err != nil {
		return nil, console.Usagef("--undo: %q is neither a time, such as 14d, nor none", f.undo)
	}
	if err := terms.Check(change.Document()); err != nil {
		return nil, console.Usagef("--undo: %v", err)
	}

	terms.Allow(change)
	return a.agreeToCleanup(ctx, c, f, terms.Order(change.Document()), change)
}

// offerCleanup asks which of the possible orders the user wants, and sets its flag.
func (a *app) offerCleanup(ctx context.Context, f *cleanupFlags, client string, doc gate.PolicyDocument) (withUndo bool, err error) {
	if undo := standingpreset.Shortest(doc); undo > 0 {
		f.undo = text.FormatDuration(undo)
		question := fmt.Sprintf("Destroy the guests that %s makes and removes after %s, without asking again",
			client, text.DurationInWords(undo))
		withUndo, err = a.YesOrNo(ctx, true, "undo", "", question, true) // as in setup; the user still confirms the signature
	}
	if err == nil && !withUndo && standingpreset.CanRotate(doc) {
		fmt.Fprintln(a.Err, "For a tool that rotates snapshots, --snapshots 'auto*' works best, because it also covers its older ones.")
		f.ownSnapshots, err = a.Confirm(ctx, "Let "+client+" delete the snapshots that it makes itself, without asking again?")
	}
	return withUndo, err
}

// agreeToCleanup shows the order and its effect on the policy, and asks.
func (a *app) agreeToCleanup(
	ctx context.Context, c *config.Config, f cleanupFlags, terms signedop.StandingOrder, change *policychange.Change,
) (*cleanupPlan, error) {
	if err := change.Check(); err != nil {
		return nil, err
	}

	service, err := apiclient.LocalAs(c, f.person)
	if err != nil {
		return nil, err
	}
	p := &cleanupPlan{change: change, effect: change.Effect(ctx, a.Now())}
	if p.signing, err = standingpreset.Prepare(ctx, service, terms, f.key, a.Now(), standingpreset.Lifetime); err != nil {
		return nil, err
	}

	p.effect.Print(a.Err)
	fmt.Fprintln(a.Err)
	writfile.DescribeStanding(console.SafeWriter{W: a.Err}, p.signing.Order, a.Now())
	powerchange.Plan{Sign: &p.signing.Order, AddsClient: true, Policy: new(change.Document())}.Show(ctx, a.Err, service, a.Now())
	if len(terms.Only.Snapshots) > 0 {
		showMatchingSnapshots(ctx, console.SafeWriter{W: a.Err}, c, terms.Only, f.perDay)
	}
	fmt.Fprintln(a.Err)

	if change.Changed() {
		if err := change.AgreeToDraft(ctx, a.Console, !f.yes); err != nil {
			return nil, err
		}
	}
	return p, a.Agree(ctx, f.yes, "Go on?")
}

// allowCleanup changes the policy first, because the service refuses an order that no rule permits.
func (a *app) allowCleanup(ctx context.Context, p *cleanupPlan) (standingpreset.Result, error) {
	if p.change.Changed() {
		if _, err := p.change.Apply(ctx); err != nil {
			return standingpreset.Result{}, err
		}
	}
	return p.signing.Put(ctx, a.Console)
}
