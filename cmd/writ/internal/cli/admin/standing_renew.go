package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/powerchange"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/standingpreset"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

type renewFlags struct {
	key  writfile.KeyFlags
	kept []int
	yes  bool
}

func newStandingRenewCmd(a *app) *cobra.Command {
	var service apiclient.Flags
	var f renewFlags
	cmd := &cobra.Command{
		Use: "renew ID...", Short: "Sign a standing order with undo, or for snapshots, for another period",
		Long: `Signs the same terms again, for as long as before, from now on. It replaces the old standing order.
Guests in the recycle bin keep their day, kept guests stay kept, and recent removals still count
against the limit.

With --kept, the new order also covers guests that people have kept. An order for snapshots goes on
covering them after later renewals, unless people keep them again. An order with undo doesn't, so its
renewal names the guests that it drops.

It looks for your SSH key in ~/.ssh. If it needs another key, it writes a file to sign.`,
		Example: "  sudo writ standing renew a6beea26\n  sudo writ standing renew 5c0e71d4 --kept 105",
		Args: func(cmd *cobra.Command, ids []string) error {
			return console.OneArg("the standing order's id")(cmd, ids[:min(1, len(ids))])
		},
		RunE: func(cmd *cobra.Command, ids []string) error {
			c, err := service.NamingSudoer().Open()
			for i := 0; i < len(ids) && err == nil; i++ {
				err = a.renew(cmd.Context(), c, f, ids[i])
			}
			return err
		},
	}

	service.Register(cmd)
	f.key.Register(cmd)
	cmd.Flags().Var(writfile.VMIDsFlag(&f.kept), "kept", "also cover the kept guests with these `VMIDs`")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask")
	return cmd
}

func (a *app) renew(ctx context.Context, c *apiclient.Client, f renewFlags, id string) error {
	// An order only lifts the keeps from before the second in which it is signed.
	if len(f.kept) > 0 {
		if err := (clock.System{}).Wait(ctx, time.Second); err != nil {
			return err
		}
	}

	now := a.Now() // before the old order is read, so that a keep in between isn't lifted
	old, lifted, err := readRenewable(ctx, c, id)
	if err != nil {
		return err
	}

	var kept []signedop.GuestIdentity
	if old.IsRotation() {
		kept = slices.Clone(lifted)
	}
	for _, vmid := range f.kept {
		guest, err := readIdentity(ctx, c, vmid)
		if err != nil {
			return fmt.Errorf("--kept %d: %w", vmid, err)
		}
		kept = append(slices.DeleteFunc(kept, func(g signedop.GuestIdentity) bool { return g.VMID == vmid }), guest)
	}

	signing, err := standingpreset.Prepare(ctx, c, old, f.key, now, old.ExpiresAt.Sub(old.NotBefore))
	if err != nil {
		return err
	}
	if len(kept) > 0 {
		signing.Order.Kept, signing.Order.SignedAt = kept, signing.Order.NotBefore
	}

	writfile.DescribeStanding(console.SafeWriter{W: a.Err}, signing.Order, a.Now())
	powerchange.Plan{Sign: &signing.Order}.Show(ctx, a.Err, c, a.Now())
	if dropped := droppedGuests(ctx, c, lifted, kept); len(dropped) > 0 {
		fmt.Fprintf(a.Err, "\nThe renewal no longer covers %s (%s), so %s needs approval again, even for a stop or reboot.\n"+
			"To prevent that, renew with --kept %s\n",
			console.Count(len(dropped), "kept guest", "kept guests"), vmidList(dropped), old.Client, vmidList(slices.Concat(dropped, f.kept)))
	}
	if err := a.Agree(ctx, f.yes, "\nRenew it?"); err != nil {
		return err
	}

	result, err := signing.Put(ctx, a.Console)
	if err != nil {
		return err
	}
	return a.Show(result, result.Text)
}

// droppedGuests returns the VMIDs of the lifted guests that a renewal leaves out. It omits guests that are gone, because --kept would
// fail for them, or name another guest.
func droppedGuests(ctx context.Context, c *apiclient.Client, lifted, kept []signedop.GuestIdentity) (vmids []int) {
	for _, guest := range lifted {
		if slices.ContainsFunc(kept, func(g signedop.GuestIdentity) bool { return g.VMID == guest.VMID }) {
			continue
		}

		now, err := readIdentity(ctx, c, guest.VMID)
		problem, isProblem := errors.AsType[*route.Problem](err)
		isGone := (isProblem && problem.Reason == route.NotFound) || (err == nil && !now.Same(guest))
		if !isGone {
			vmids = append(vmids, guest.VMID)
		}
	}
	return vmids
}

// vmidList returns VMIDs as --kept takes them.
func vmidList(vmids []int) string {
	var items []string
	for _, vmid := range slices.Sorted(slices.Values(vmids)) {
		items = append(items, strconv.Itoa(vmid))
	}
	return strings.Join(items, ",")
}

// readIdentity asks the service for the identity of the guest that has a VMID.
func readIdentity(ctx context.Context, c *apiclient.Client, vmid int) (none signedop.GuestIdentity, _ error) {
	var guest ops.GuestDetail
	if err := c.Get(ctx, fmt.Sprint("/v1/guests/", vmid), &guest); err != nil {
		return none, err
	}
	var plan ops.Plan // of a stop, which doesn't depend on the guest's storages
	if err := c.Get(ctx, fmt.Sprintf("/v1/plan?class=%s&type=%s&vmid=%d", op.GuestStop, guest.Type, vmid), &plan); err != nil {
		return none, err
	}
	if plan.Expect == nil {
		return none, errors.New("the service can't identify this guest: list it under kept, and sign with writ sign --standing")
	}
	return signedop.Document{Target: plan.Op().Target, Expect: *plan.Expect}.IdentityExpected()
}

// readRenewable returns the terms of an order that a renewal would replace. Lifted are the guests whose keeps it still lifts.
func readRenewable(
	ctx context.Context, c *apiclient.Client, id string,
) (none signedop.StandingOrder, lifted []signedop.GuestIdentity, _ error) {
	n, err := findStanding(ctx, c, id)
	if err != nil {
		return none, nil, err
	}

	var s requests.StandingOrder
	if err := c.Get(ctx, "/v1/standing/"+string(n), &s); err != nil {
		return none, nil, err
	}
	switch {
	case standing.State(s.State) == standing.StateVoid:
		return none, nil, fmt.Errorf("standing order %s was voided, so it can't be renewed. To make a new one, see writ standing --help", n.Short())
	case s.RenewedBy != "":
		return none, nil, fmt.Errorf("standing order %s has been renewed already, by %s", n.Short(), op.Nonce(s.RenewedBy).Short())
	}

	signed, err := signedop.ParseStandingOrder(s.Envelope)
	if err != nil {
		return none, nil, err
	}
	if !signed.Unverified().IsRenewable() {
		return none, nil, fmt.Errorf("standing order %s has no undo, so a second one would add to its limit. "+
			"Sign its terms again with writ sign --standing, and then void it", n.Short())
	}

	terms := signed.Unverified()
	lifted = slices.DeleteFunc(slices.Clone(terms.Kept), func(g signedop.GuestIdentity) bool { return !slices.Contains(s.LiftsKeeps, g.VMID) })
	return terms, lifted, nil
}
