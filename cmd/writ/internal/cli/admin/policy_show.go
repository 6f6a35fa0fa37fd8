package admin

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

func newPolicyShowCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var guest string
	cmd := &cobra.Command{
		Use: "show", Short: "Show who can destroy what", Args: console.NoArgs,
		Long: `Shows the powers in force, from the policy, the standing orders and the freeze. The quickest way to
destroy a guest comes first. For rights on the host itself, see writ doctor --bypass.`,
		Example: "  writ policy show --guest web-3\n  writ policy show --guest 105 --as-of 7d",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := console.NotEmpty(cmd, "guest"); err != nil {
				return err
			}
			if vmid, err := strconv.Atoi(guest); err == nil && (vmid < op.MinVMID || vmid > op.MaxVMID) {
				return console.Usagef("--guest: %d is not a VMID from %d to %d", vmid, op.MinVMID, op.MaxVMID)
			}
			c, err := f.Open()
			if err != nil {
				return err
			}
			query := url.Values{}
			if apiclient.FilterByGuest(query, guest); query.Has("guest") {
				find := vmidOnHost
				if f.Replay != nil {
					find = vmidOnRecord
				}
				vmid, err := find(cmd.Context(), c, guest)
				if err != nil {
					return fmt.Errorf("--guest: %w", err)
				}
				query = url.Values{"vmid": {strconv.Itoa(vmid)}}
			}
			var list httpapi.PowerList
			if err := c.Get(cmd.Context(), "/v1/policy/powers?"+query.Encode(), &list); err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer) { powersText(console.SafeWriter{W: w}, list) })
		},
	}
	cmd.Flags().StringVar(&guest, "guest", "", "only what can affect this guest, by VMID or name")
	asof.Register(a.Console, cmd, &f, asof.Nothing)
	return cmd
}

func vmidOnHost(ctx context.Context, c *apiclient.Client, name string) (int, error) {
	found, err := c.FindGuests(ctx, name)
	if err != nil { // its advice names flags that this command lacks
		return 0, fmt.Errorf("writ can't find exactly one guest named %q on the host: give its VMID", name)
	}
	return found[0].VMID, nil
}

// vmidOnRecord finds the guest that had a name at the moment of a replay. A destroyed guest's VMID may belong to another one by then.
func vmidOnRecord(ctx context.Context, c *apiclient.Client, name string) (int, error) {
	var stories ops.Stories
	if err := c.Get(ctx, "/v1/stories?limit=500&guest="+url.QueryEscape(name), &stories); err != nil {
		return 0, err
	}
	var vmids []int
	for _, s := range stories.Guests {
		if !s.IsGone() && strings.EqualFold(s.Name, name) {
			vmids = append(vmids, s.VMID)
		}
	}
	if len(vmids) != 1 || stories.Count > len(stories.Guests) {
		return 0, fmt.Errorf("the ledger doesn't show exactly one guest named %q at that moment: give its VMID", name)
	}
	return vmids[0], nil
}

func powersText(w io.Writer, list httpapi.PowerList) {
	guests := "guests"
	if list.VMID != 0 {
		guests = fmt.Sprintf("guest %d", list.VMID)
	}
	fmt.Fprintf(w, "Ways to destroy %s, the quickest first:\n", guests)
	takes := "guest"
	if len(list.Powers) == 0 || list.Powers[0].Takes != takes {
		fmt.Fprintln(w, "  none")
	}
	titles := map[string]string{"data": "Other ways to lose data:", "nothing": "Other powers:"}
	for _, p := range list.Powers {
		if p.Takes != takes {
			takes = p.Takes
			fmt.Fprintf(w, "\n%s\n", titles[takes])
		}
		fmt.Fprintf(w, "  - %s\n", p.Sentence)
	}
	for _, note := range list.Notes {
		fmt.Fprintln(w)
		console.Paragraph(w, note)
	}
}
