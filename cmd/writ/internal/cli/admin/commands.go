// Package admin has the commands for operators: policies, tokens, gateway clients, standing orders, notices and the
// ledger.
package admin

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{
		newPolicyCmd(a), newTokenCmd(a), newGatewayCmd(a), newPasskeyCmd(a), newStandingCmd(a), newFreezeCmd(a), newUnfreezeCmd(a),
		newStoreCmd(a), newNotifyCmd(a), newEventstoreCmd(a),
	}
}

func newGatewayCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "gateway", Short: "Name the clients of the Proxmox VE gateway",
		Long: `Tools that only know the API of Proxmox VE can use the gateway at serve.proxmox_listen. It accepts
every credential of the host.`,
	}
	clients := &cobra.Command{
		Use: "client", Short: "Give credentials names, or make tokens that are good only at the gateway",
		Long: `Without a name, a client appears as its credential on the host, user@realm or user@realm!token. A
name replaces the credential on record, in standing orders and in the log, and stays when the
client gets a new one.

Names, and secrets that only writ has, are in the file serve.proxmox_clients_file. The service
reloads it within a second.`,
	}
	clients.AddCommand(newGatewayClientAddCmd(a), newGatewayClientLsCmd(a), newGatewayClientRemoveCmd(a))
	cmd.AddCommand(clients)
	return cmd
}

func newPolicyCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Check policy files, and show who can destroy what",
	}

	cmd.AddCommand(newPolicyShowCmd(a), &cobra.Command{
		Use:   "check [FILE]",
		Short: "Check a policy file and show who may do what",
		Long:  "Checks a policy file, and shows who may do what. The default is the file that the configuration names.",
		Args:  cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				c, err := config.Load(config.DefaultPath(), os.Environ())
				if err != nil {
					return console.Usagef("name the policy file, because the configuration can't be read: %v", err)
				}
				args = []string{c.Policy.Path}
			}

			if err := console.OneArg("the policy file")(cmd, args); err != nil {
				return err
			}
			return a.policyCheck(cmd.Context(), args[0])
		},
	})
	return cmd
}

func newStoreCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "store",
		Short: "Back up, check, move and repair the ledger",
	}
	cmd.AddCommand(newBackupCmd(a), newStoreVerifyCmd(a), newStoreCopyCmd(a),
		newRebuildViewsCmd(a), newAcceptRollbackCmd(a), newAllowAccountCmd(a))
	return cmd
}
