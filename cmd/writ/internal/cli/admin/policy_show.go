package admin

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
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
			apiclient.FilterByGuest(query, guest)
			if query.Has("guest") {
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

	for _, s := range list.Orders {
		fmt.Fprintf(w, "Already ordered: %s of %s (%.8s), %s.\n",
			s.Class, apiclient.TargetText(ops.TargetOf(s.Target), s.Name), s.Nonce, apiclient.StatusText(&s))
		if s.WillRun {
			fmt.Fprintf(w, "It needs no further approval, and runs by itself from %s.\n", console.Time(s.RunsAt))
		}
		fmt.Fprintln(w)
	}

	fmt.Fprintf(w, "Ways to destroy %s, the quickest first:\n", guests)
	takes := "guest"
	if len(list.Powers) == 0 || list.Powers[0].Takes != takes {
		fmt.Fprintln(w, "  none")
	}

	titles, needs := map[string]string{"data": "Other ways to lose data:", "nothing": "Other powers:"}, map[string]string{}
	for _, p := range list.Powers {
		if len(p.Needs) > len(needs[p.Role]) { // a delegation's text is longer, because it includes the lifetime
			needs[p.Role] = p.Needs
		}
		if p.Takes != takes {
			takes = p.Takes
			fmt.Fprintf(w, "\n%s\n", titles[takes])
		}
		if line := powerText(p, list.Powers); line != "" {
			fmt.Fprintf(w, "  - %s\n", line)
		}
	}

	fmt.Fprintln(w)
	for _, role := range slices.Sorted(maps.Keys(needs)) {
		fmt.Fprintf(w, "Role %s needs %s.\n", role, needs[role])
	}
	for _, note := range list.Notes {
		console.Paragraph(w, note)
	}
}

// powerText describes a power. A role's approval and the matching delegation share one line, so that delegation gets no text.
func powerText(p httpapi.Power, all []httpapi.Power) string {
	hasTwin := slices.ContainsFunc(all, func(o httpapi.Power) bool { return o.Brief == p.Brief && o.Way != p.Way })
	switch delegates := p.Way == "delegation"; {
	case p.Brief == "":
		return p.Sentence
	case hasTwin && delegates:
		return ""
	case hasTwin:
		return p.Brief + ", also by standing order."
	case delegates:
		return p.Brief + ", by standing order."
	}
	return p.Brief + "."
}
