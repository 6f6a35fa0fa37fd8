// Package operations has the commands that submit and void operations, list them, and settle those
// whose outcome is unknown.
package operations

import (
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{newOpsCmd(a), newChangesCmd(a), newSubmitCmd(a), newVoidCmd(a), newRecoveryCmd(a), newAppliedCmd(a)}
}

func newOpsCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "ops", Short: "List and show operations"}
	cmd.AddCommand(newOpsLsCmd(a), newOpsShowCmd(a))
	return console.ListByDefault(cmd)
}
