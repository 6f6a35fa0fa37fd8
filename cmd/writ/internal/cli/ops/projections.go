package ops

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func newProjectionsCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use:   "projections",
		Short: "Show how far each view of the ledger is",
		Long: `Shows the purpose, state, position, lag and last error of each projection. The lag is the age of
the oldest event that its view lacks, so a view without new events is current.

To build a view again, run writ store rebuild-views.`,
		Args: console.NoArgs,
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, _ []string) error {
			list, err := c.Projections(ctx)
			if err != nil {
				return err
			}
			return a.Show(list, func(w io.Writer) { projectionsText(console.SafeWriter{W: w}, list) })
		}),
	}
	f.Register(cmd)
	return cmd
}

func projectionsText(w io.Writer, list record.ProjectionList) {
	if list.LedgerPosition == nil {
		fmt.Fprintln(w, "The ledger doesn't answer, so the lag is unknown. See writ status")
	} else {
		fmt.Fprintf(w, "The ledger is at position %d.\n", *list.LedgerPosition)
	}

	t := console.NewTable(w)
	fmt.Fprintln(t, "NAME\tSTATE\tPOSITION\tLAG\tPURPOSE")
	for _, p := range list.Projections {
		state := p.State
		if p.Percent != nil {
			state += fmt.Sprintf(", %d%%", *p.Percent)
		}
		lag := "-"
		if p.LagSeconds != nil {
			lag = durationText(time.Duration(*p.LagSeconds * float64(time.Second)))
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\t%s\n", p.Name, state, p.Position, lag, p.Purpose)
	}
	_ = t.Flush()

	for _, p := range list.Projections {
		switch {
		case p.State == record.ViewFailing:
			fmt.Fprintf(w, "%s is failing: %s\n", p.Name, p.LastError)
		case p.LastError != "":
			fmt.Fprintf(w, "%s has recovered from its last error: %s\n", p.Name, p.LastError)
		}
	}
}

// durationText only keeps the milliseconds of short durations.
func durationText(d time.Duration) string {
	if d < time.Minute {
		return d.Round(time.Millisecond).String()
	}
	return d.Round(time.Second).String()
}
