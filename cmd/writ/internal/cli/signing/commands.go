// Package signing has the commands for planning operations, and for making and reading signed
// files.
package signing

import (
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{newPlanCmd(a), newSignCmd(a), newCosignCmd(a), newInspectCmd(a), newKeygenCmd(a), newEnrolCmd(a)}
}
