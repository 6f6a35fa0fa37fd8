package apiclient

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// completionTimeout bounds how long the shell waits for the service.
const completionTimeout = 2 * time.Second

// CompleteRequests makes the shell complete a command's argument with the nonces of open requests.
func (f *Flags) CompleteRequests(cmd *cobra.Command) {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		var words []string
		if len(args) == 0 || strings.Contains(cmd.Use, "...") {
			words = f.ask(cmd, func(ctx context.Context, c *Client) (words []string) {
				list, _ := c.Requests(ctx, url.Values{"state": {"open"}})
				for _, r := range list.Requests {
					target := TargetText(r.Target, r.Name)
					requester := console.OneLine(r.RequestedBy)
					words = append(words, fmt.Sprintf("%.8s\t%s of %s, for %s", r.Nonce, r.Class, target, requester))
				}
				return words
			})
		}
		return words, cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteGuests makes the shell complete --qemu and --lxc with the guests that the service sees.
func (f *Flags) CompleteGuests(cmd *cobra.Command) {
	for _, kind := range []string{"qemu", "lxc"} {
		console.CompleteWith(cmd, kind, func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return f.ask(cmd, func(ctx context.Context, c *Client) (words []string) {
				list, _ := get[ops.GuestList](ctx, c, "/v1/guests") // without an answer there is nothing to complete
				for _, g := range list.Guests {
					if g.Type == kind {
						words = append(words, fmt.Sprintf("%d\t%s", g.VMID, strings.TrimSpace(console.OneLine(g.Name)+" on "+g.Node)))
					}
				}
				return words
			}), cobra.ShellCompDirectiveNoFileComp
		})
	}
}

// ask returns what the service offers, and nothing if it doesn't answer.
func (f *Flags) ask(cmd *cobra.Command, offers func(context.Context, *Client) []string) []string {
	flags := *f
	if flags.urlFlag == nil { // the command has no flags for the service
		flags.tokenFile = os.Getenv(config.TokenFileVariable)
	}
	c, err := flags.Open()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	return offers(ctx, c)
}
