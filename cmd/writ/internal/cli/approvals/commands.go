// Package approvals has the commands with which people request operations and approve them.
package approvals

import (
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{
		newRequestCmd(a), newRequestsCmd(a), newApproveCmd(a), newDeclineCmd(a),
		newBinCmd(a), newKeepCmd(a), newStatusCmd(a),
	}
}
