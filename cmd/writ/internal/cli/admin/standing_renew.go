package admin

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/orderchange"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/order"
	"github.com/writ-pve/writ/cmd/writ/internal/undoorder"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

func newStandingRenewCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var key order.KeyFlags
	var yes bool
	cmd := &cobra.Command{
		Use: "renew ID", Short: "Sign a standing order with undo for another period",
		Long: `Signs the same terms again, for as long as before, from now on. It replaces the old standing order.
Guests in the recycle bin keep their day, kept guests stay kept, and recent removals still count
against the limit.

It looks for your SSH key in ~/.ssh. If it needs another key, it writes a file to sign.`,
		Example: "  sudo writ standing renew a6beea26",
		Args:    console.OneArg("the standing order's id"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := f.NamingSudoer().Open()
			if err != nil {
				return err
			}
			old, err := readRenewable(cmd.Context(), c, args[0])
			if err != nil {
				return err
			}
			signing, err := undoorder.Prepare(cmd.Context(), c, old, key, a.Now(), old.ExpiresAt.Sub(old.NotBefore))
			if err != nil {
				return err
			}
			order.DescribeStanding(console.SafeWriter{W: a.Err}, signing.Order, a.Now())
			orderchange.Plan{Sign: &signing.Order}.Show(cmd.Context(), a.Err, c, a.Now())
			if err := a.Agree(cmd.Context(), yes, "\nRenew it?"); err != nil {
				return err
			}
			result, err := signing.Put(cmd.Context(), a.Console)
			if err != nil {
				return err
			}
			return a.Show(result, result.Text)
		},
	}
	f.Register(cmd)
	key.Register(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	return cmd
}

// readRenewable returns the terms of an order that a renewal would replace.
func readRenewable(ctx context.Context, c *apiclient.Client, id string) (none signedop.StandingOrder, _ error) {
	n, err := findStanding(ctx, c, id)
	if err != nil {
		return none, err
	}
	var s requests.StandingOrder
	if err := c.Get(ctx, "/v1/standing/"+string(n), &s); err != nil {
		return none, err
	}
	switch {
	case standing.State(s.State) == standing.StateVoid:
		return none, fmt.Errorf("standing order %s was voided, so it can't be renewed. To make a new one, see writ standing --help", n.Short())
	case s.RenewedBy != "":
		return none, fmt.Errorf("standing order %s has been renewed already, by %s", n.Short(), op.Nonce(s.RenewedBy).Short())
	}
	signed, err := signedop.ParseStandingOrder(s.Envelope)
	if err != nil {
		return none, err
	}
	if !signed.Unverified().IsRenewable() {
		return none, fmt.Errorf("standing order %s has no undo, so a second one would add to its limit. "+
			"Sign its terms again with writ sign --standing, and then void it", n.Short())
	}
	return signed.Unverified(), nil
}
