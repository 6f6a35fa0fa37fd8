// Package backup has the commands that back a service up, and restore it.
package backup

import (
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

type app struct{ *console.Console }

// Commands returns the commands.
func Commands(c *console.Console) []*cobra.Command {
	a := &app{c}
	return []*cobra.Command{newBackupCmd(a), newRestoreCmd(a)}
}
