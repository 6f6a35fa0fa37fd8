// Package approvals has the commands with which people and AI agents request operations, and people approve them.
package approvals

import (
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console, version string) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{
		newRequestCmd(a), newRequestsCmd(a), newApproveCmd(a), newDeclineCmd(a),
		newBinCmd(a), newKeepCmd(a), newStatusCmd(a), newMCPCmd(c, version),
	}
}
