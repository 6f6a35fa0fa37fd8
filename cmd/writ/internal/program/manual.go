package program

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// newManualCmd returns the command that writes the packages' manual pages.
func newManualCmd(v versionInfo) *cobra.Command {
	return &cobra.Command{
		Use:   "manual DIR",
		Short: "Write a manual page for each command into a folder",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return console.Usagef("manual takes the folder for the pages")
			}
			if err := os.MkdirAll(args[0], 0o755); err != nil { //nolint:gosec // manual pages are public
				return files.Error("make", args[0], err)
			}

			root := cmd.Root()
			for _, c := range root.Commands() {
				c.Hidden = c == cmd // hidden commands need a page, too
			}
			root.DisableAutoGenTag = true // it contains the date of the build

			var at *time.Time
			if d, err := time.Parse(time.RFC3339, v.Date); err == nil {
				at = &d
			}
			header := &doc.GenManHeader{Section: "1", Source: "writ " + v.Version, Manual: "writ", Date: at}
			if err := doc.GenManTree(root, header, args[0]); err != nil {
				return fmt.Errorf("write manual pages: %w", err)
			}
			return nil
		},
	}
}
