package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/order"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/undoorder"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// cleanupFlags say whether a new client may clean up its own guests, under a standing order with undo.
type cleanupFlags struct {
	undo, person string
	perDay       int
	yes          bool
	key          order.KeyFlags
	policy       policychange.Options
}

func (f *cleanupFlags) register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.undo, "undo", "", "sign a standing order: the client's own guests are destroyed after this time "+
		"in the recycle bin, such as 14d; or none")
	fl.IntVar(&f.perDay, "per-day", undoorder.PerDay, "limit of that standing order; further removals need approval")
	fl.StringVar(&f.person, "as", "", "your name in the policy (default: $SUDO_USER, or the owner of the key)")
	fl.BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	f.key.Register(cmd)
	f.policy.Register(fl)
}

// A cleanupPlan is a change of the policy and a standing order, to which the user has agreed.
type cleanupPlan struct {
	change  *policychange.Change
	effect  policychange.Effect
	signing *undoorder.Signing
}

// planCleanup offers the standing order, and changes nothing. It returns nil if the user wants none.
//
//nolint:nilnil // no order is no error
func (a *app) planCleanup(ctx context.Context, c *config.Config, f cleanupFlags, client string) (*cleanupPlan, error) {
	asks := a.CanAsk() && !f.yes
	offers := f.undo == ""
	if strings.EqualFold(f.undo, "none") || (offers && !asks) {
		return nil, nil
	}
	terms := undoorder.Terms{Client: client, PerDay: f.perDay}
	if f.perDay < 1 || f.perDay > signedop.MaxLimitOps {
		return nil, console.Usagef("--per-day: %d is not from 1 to %d", f.perDay, signedop.MaxLimitOps)
	}
	change, err := policychange.Open(ctx, c, f.policy)
	if err == nil && change.Service() == nil {
		err = errors.New("a standing order needs the running service: start it, and run this command as root on its machine")
	}
	if offers {
		if err != nil || undoorder.Shortest(change.Document()) == 0 {
			return nil, nil //nolint:nilerr // naming a client needs neither a service nor a recycle bin
		}
		terms.Undo = undoorder.Shortest(change.Document())
		question := fmt.Sprintf("Destroy the guests that %s makes and removes after %s, without asking again?",
			client, text.DurationInWords(terms.Undo))
		if wanted, err := a.Confirm(ctx, question); !wanted {
			return nil, err
		}
	} else if err != nil {
		return nil, err
	} else if terms.Undo, err = text.ParseDuration(f.undo); err != nil {
		return nil, console.Usagef("--undo: %q is neither a time, such as 14d, nor none", f.undo)
	}
	if err := terms.Check(change.Document()); err != nil {
		return nil, console.Usagef("--undo: %v", err)
	}
	return a.agreeToCleanup(ctx, c, f, terms, change)
}

// agreeToCleanup shows the order and its effect on the policy, and asks.
func (a *app) agreeToCleanup(
	ctx context.Context, c *config.Config, f cleanupFlags, terms undoorder.Terms, change *policychange.Change,
) (*cleanupPlan, error) {
	terms.Allow(change)
	if err := change.Check(); err != nil {
		return nil, err
	}
	service, err := apiclient.LocalAs(c, f.person)
	if err != nil {
		return nil, err
	}
	p := &cleanupPlan{change: change, effect: change.Effect(ctx, a.Now())}
	if p.signing, err = undoorder.Prepare(ctx, service, terms.Order(change.Document()), f.key, a.Now(), undoorder.Lifetime); err != nil {
		return nil, err
	}
	p.effect.Print(a.Err)
	fmt.Fprintln(a.Err)
	order.DescribeStanding(console.SafeWriter{W: a.Err}, p.signing.Order, a.Now())
	fmt.Fprintln(a.Err)
	if change.Changed() {
		if err := change.AgreeToDraft(ctx, a.Console, !f.yes); err != nil {
			return nil, err
		}
	}
	return p, a.Agree(ctx, f.yes, "Go on?")
}

// allowCleanup changes the policy first, because the service refuses an order that no rule permits.
func (a *app) allowCleanup(ctx context.Context, p *cleanupPlan) (undoorder.Result, error) {
	if p.change.Changed() {
		if _, err := p.change.Apply(ctx); err != nil {
			return undoorder.Result{}, err
		}
	}
	return p.signing.Put(ctx, a.Console)
}
