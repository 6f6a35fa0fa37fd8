// Package mcpserver lets AI agents request operations over the Model Context Protocol. Its tools only call the
// service's HTTP API, and can't approve anything.
package mcpserver

import (
	"context"
	"errors"
	"io"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// NewCommand returns the command mcp.
func NewCommand(c *console.Console, version string) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "mcp", Short: "Let an AI agent request operations, which people approve",
		Long: `Speaks the Model Context Protocol on standard input and output, for AI agents that start it. An
agent can find guests, see what an operation would destroy, request it, follow and withdraw its own
requests, and read why one was refused. It can't approve anything.

It takes a token with the scope agent and no other. docs/agents.md has the set-up.`,
		Example: "  writ token create claude --scope agent --owner alice --out claude.token\n  writ mcp --token-file claude.token",
		Args:    console.NoArgs,
		RunE: f.WithClient(func(ctx context.Context, service *apiclient.Client, _ []string) error {
			err := newAgentServer(service, version).Run(ctx,
				&mcp.IOTransport{Reader: io.NopCloser(c.In), Writer: unclosed{c.Out}})
			if errors.Is(err, context.Canceled) { // the usual way for an agent to stop the server
				return nil
			}
			return err
		}),
	}
	f.Register(cmd)
	return cmd
}

// unclosed is standard output, which the program still needs.
type unclosed struct{ io.Writer }

func (unclosed) Close() error { return nil }
