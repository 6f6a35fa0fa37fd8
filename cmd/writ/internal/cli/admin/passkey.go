package admin

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
)

func newPasskeyCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "passkey", Short: "Let people sign with the passkeys that they made on the web page"}
	cmd.AddCommand(newPasskeyConfirmCmd(a))
	return cmd
}

func newPasskeyConfirmCmd(a *app) *cobra.Command {
	var path string
	var o policychange.Options
	cmd := &cobra.Command{
		Use: "confirm PERSON NUMBER", Short: "Add a person's new passkey to the policy",
		Long: `Adds a passkey to the policy file and puts the policy in force. Run it where the service runs, as a
user who may change the policy.

The person's own page shows the number. Hear it from them in person or on the phone, because the
maker of the passkey can sign in their name.`,
		Example: `  writ passkey confirm carol 4719-0362`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 2 && len(args) != 3 { // the page shows the number with a space
				return console.Usagef("name the person and the number on their page, such as: writ passkey confirm carol 4719-0362")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			number := strings.ReplaceAll(strings.Join(args[1:], " "), " ", "-")
			return a.confirmPasskey(cmd.Context(), path, o, args[0], number)
		},
	}

	config.RegisterFlag(cmd.Flags(), &path)
	o.Register(cmd.Flags())
	return cmd
}

func (a *app) confirmPasskey(ctx context.Context, path string, o policychange.Options, person, number string) error {
	c, err := config.Load(path, os.Environ())
	if err != nil {
		return err
	}
	if o.Service, err = apiclient.Of(c).Open(); err != nil { // on the service's machine it needs no token
		return err
	}

	change, err := policychange.Open(ctx, c, o)
	if err != nil {
		return err
	}
	change.WarnAtStandby(a.Console)
	change.Effect(ctx, a.Now()).Print(a.Err)
	if err := change.AgreeToDraft(ctx, a.Console, true); err != nil {
		return err
	}

	made, err := change.ConfirmPasskey(ctx, o.Service, person, number)
	if err != nil {
		return err
	}

	return a.Show(made, func(w io.Writer) {
		if made.Roleless {
			fmt.Fprintf(w, "The passkey %s of %s is in %s.\n", made.Fingerprint, person, c.Policy.Path)
			fmt.Fprintf(w, "%s holds no role, and can't approve yet. To add them to the everyday role: writ invite %[1]s\n", person)
			return
		}
		fmt.Fprintf(w, "%s can now sign on %s with the passkey %s. It is in %s.\n",
			person, made.Origin, made.Fingerprint, c.Policy.Path)
	})
}
