package commands

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/program"
)

// build is the program under test. It can't read the file VERSION, because scripts run it in folders of their own.
var build = program.Build{Number: "0.1.0"}

func run(ctx context.Context, args []string, in io.Reader, out, errw io.Writer) int {
	return build.Run(ctx, args, in, out, errw)
}

func newRootCmd(c *console.Console) *cobra.Command { return build.Commands(c) }
