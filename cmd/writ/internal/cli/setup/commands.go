// Package setup has the commands that prepare a ledger, its configuration and its host.
package setup

import (
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{newSetupCmd(a), newInitCmd(a), newTrustCmd(a)}
}
