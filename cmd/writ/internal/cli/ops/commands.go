// Package ops has the commands that submit, void, list and settle operations, and those that check, export and follow
// the ledger.
package ops

import (
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	const useTail = "To follow the ledger, run writ events tail --follow"
	events := &cobra.Command{
		Use: "events", Short: "Follow the ledger", Annotations: console.FlagHints{"--follow": useTail, "--f": useTail},
	}
	events.AddCommand(newEventsTailCmd(a), newEventsSchemasCmd(a))
	return []*cobra.Command{
		newOpsCmd(a), newChangesCmd(a), newSubmitCmd(a), newVoidCmd(a), newRecoveryCmd(a), newAppliedCmd(a), newAuditCmd(a), events,
		newRefusalsCmd(a), newProjectionsCmd(a),
	}
}

func newOpsCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "ops", Short: "List and show operations"}
	cmd.AddCommand(newOpsLsCmd(a), newOpsShowCmd(a))
	return console.ListByDefault(cmd)
}
