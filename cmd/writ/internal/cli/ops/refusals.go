package ops

import (
	"cmp"
	"fmt"
	"io"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/projections/audit"
)

func newRefusalsCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use:   "refusals",
		Short: "List writs that were refused, and why",
		Long: `Lists the writs that the gate has refused, the newest first.
` + audit.OnlyClaimed + `

An identical repeat is recorded once a minute. After a burst of 200, so are a caller's other refusals.
The rest are only counted. Each minute's count is one row, without a caller or a VMID.
For calls that the gateway has refused, run writ changes --outcome refused.`,
		Example: `  writ refusals
  writ refusals --vmid 105 --from 7d`,
		Args:        console.NoArgs,
		Annotations: console.FlagHints{"--guest": "A refusal has no guest's name. Use --vmid, or run writ audit why GUEST"},
		RunE:        func(cmd *cobra.Command, _ []string) error { return a.listRefusals(cmd, f) },
	}
	asof.Register(a.Console, cmd, &f, asof.Nothing)

	fl := cmd.Flags()
	fl.Int("vmid", 0, "only writs that named this VMID")
	fl.String("from", "", "refusals since this time, such as 2026-11-23T09:00:00Z, or in the last 24h or 7d")
	fl.String("until", "", "refusals before this time, or more than 24h or 7d ago")
	fl.Int("limit", 0, "the most rows to list, up to 500 (default 100)")
	fl.String("cursor", "", "continue after the previous page")
	return cmd
}

func (a *app) listRefusals(cmd *cobra.Command, f apiclient.Flags) error {
	c, query, err := f.OpenList(cmd, "vmid", "from", "until", "limit", "cursor")
	if err != nil {
		return err
	}

	typedUntil := query.Get("until")
	for _, name := range []string{"from", "until"} {
		at, err := pointInTime(query.Get(name), a.Now())
		if err != nil {
			return console.Usagef("--%s %q: %w", name, query.Get(name), err)
		}
		if at != "" {
			query.Set(name, at)
		}
	}

	list, err := c.Refusals(cmd.Context(), query)
	if err != nil {
		return err
	}

	a.warnOfUntil(typedUntil, query, func(q url.Values) bool {
		more, _ := c.Refusals(cmd.Context(), q) // the list itself is right without the warning
		return len(more.Refusals) > 0
	})
	return a.Show(list, func(w io.Writer) { refusalsText(console.SafeWriter{W: w}, list) })
}

func refusalsText(w io.Writer, list ops.RefusalList) {
	if len(list.Refusals) == 0 {
		fmt.Fprintln(w, "No matching refusal.")
	} else {
		refusalsTable(w, list.Refusals)
	}

	console.PrintGaps(w, list.Incomplete)
	console.PrintMore(w, list.Next)
}

func refusalsTable(w io.Writer, rows []audit.RefusedWrit) {
	t := console.NewTable(w)
	fmt.Fprintln(t, "AT\tCALLER\tNONCE\tWHAT\tWHY")
	for _, r := range rows {
		why := r.Reasons()
		if r.Detail != "" {
			why += ": " + console.ExactTimes(r.Detail)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", console.ExactTime(r.At), cmp.Or(r.Caller, "-"), cmp.Or(r.Claimed.NonceShort, "-"),
			r.What(), why)
	}
	_ = t.Flush()

	fmt.Fprintln(w, audit.OnlyClaimed)
}
