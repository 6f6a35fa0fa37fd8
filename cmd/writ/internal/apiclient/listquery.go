package apiclient

import (
	"fmt"
	"io"
	"net/url"
	"regexp"
	"strings"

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

var (
	guestName   = regexp.MustCompile(`^[\w.-]*$`)
	numberRange = regexp.MustCompile(`^\d+(-|\.\.)\d+$`)
)

// ExplainEmpty says why the filters of a list may have matched nothing. It is silent if the list has rows.
func ExplainEmpty(w io.Writer, query url.Values, rows int) {
	if rows > 0 {
		return
	}

	if guest := strings.TrimSpace(query.Get("guest")); !guestName.MatchString(guest) || numberRange.MatchString(guest) {
		fmt.Fprintf(w, "Note: --guest %q: give one VMID or one whole name, such as 100 or web-1.\n", guest)
	}

	for _, flag := range []string{"person", "signer", "node"} {
		switch name := query.Get(flag); {
		case strings.ContainsAny(name, ",*? "):
			fmt.Fprintf(w, "Note: --%s %q: give one whole name, not a list or a pattern. Names are case-sensitive.\n", flag, name)
		case name != "":
			fmt.Fprintf(w, "Note: --%s %q: names are case-sensitive, and must be complete.\n", flag, name)
		}
	}
}
