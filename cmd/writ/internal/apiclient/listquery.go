package apiclient

import (
	"net/url"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// OpenList is Open for a command that lists. It also turns each named flag that is set into a query parameter.
func (f Flags) OpenList(cmd *cobra.Command, flags ...string) (*Client, url.Values, error) {
	if err := console.NotEmpty(cmd, flags...); err != nil {
		return nil, nil, err
	}
	query := url.Values{}
	for _, name := range flags {
		if flag := cmd.Flag(name); flag.Changed {
			query.Set(name, flag.Value.String())
		}
	}
	c, err := f.Open()
	return c, query, err
}
