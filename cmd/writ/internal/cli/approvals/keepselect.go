package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// removalFlags select guests in the recycle bin by their removal.
type removalFlags struct{ by, since string }

func (f *removalFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.by, "removed-by", "", "in place of GUEST: all guests that this client or person has removed")
	cmd.Flags().StringVar(&f.since, "since", "",
		"in place of GUEST: only guests removed within this time, such as 12h, or since a time such as 2027-01-05T22:00Z")
}

// given reports whether the command line selects guests with these flags.
func (f *removalFlags) given(cmd *cobra.Command, args []string) (bool, error) {
	flags := console.Given(cmd, "removed-by", "since")
	switch {
	case len(flags) == 0:
		return false, nil
	case len(args) > 0 || len(console.Given(cmd, "qemu", "lxc")) > 0:
		return false, console.Usagef("name the guests, or select them with %s, but not both", flags[0])
	case cmd.Flags().Changed("removed-by") && f.by == "": // such as an unset variable, which must not select every client
		return false, console.Usagef("--removed-by is empty: name a client, as writ bin ls shows it")
	case cmd.Flags().Changed("since") && f.since == "":
		return false, console.Usagef("--since is empty: give a duration such as 12h")
	}
	return true, nil
}

// earliest returns the time of the earliest removal that counts; zero if all do.
func (f *removalFlags) earliest(now time.Time) (time.Time, error) {
	if f.since == "" {
		return time.Time{}, nil
	}
	since, err := text.ParseTime(f.since, now.Local())
	if errors.Is(err, text.ErrNoTime) || (since.Unit == 0 && since.At.Equal(now)) {
		return time.Time{}, console.Usagef("--since: %q is neither a duration such as 12h, nor a time such as 2027-01-05T22:00Z", f.since)
	} else if err != nil {
		return time.Time{}, console.Usagef("--since: %w", err)
	}
	return since.At, nil
}

// find returns the selected guests, the next to be destroyed first. It warns if the selection may lack some.
func (f *removalFlags) find(ctx context.Context, c *apiclient.Client, earliest time.Time, warn io.Writer) (guests []*keepTarget, _ error) {
	list, err := c.Bin(ctx)
	if err != nil {
		return nil, err
	}
	if list.Unreadable > 0 {
		fmt.Fprintln(warn, unreadableText(list.Unreadable))
	}
	if list.Partial {
		fmt.Fprintln(warn, "Your token lacks the scope read, so this only finds the guests of your own requests.")
	}

	newest := make(map[string]time.Time) // by client
	for i := range list.Guests {
		g := &list.Guests[i]
		by, at := removerOf(g), cmp.Or(g.Since, g.Wait.At) // a guest on its way in has no time yet
		if at.After(newest[by]) {
			newest[by] = at
		}
		if (f.by == "" || f.by == by) && !at.Before(earliest) {
			guest := op.Guest{Type: op.GuestType(g.Target.Guest.Type), VMID: g.Target.Guest.VMID}
			guests = append(guests, &keepTarget{Guest: guest, waits: true})
		}
	}

	switch {
	case len(guests) > 0:
		return guests, nil
	case len(newest) == 0:
		return nil, fmt.Errorf("no guest was kept. %s", emptyBinText(list.Partial))
	}

	var others []string
	for by, at := range newest {
		others = append(others, fmt.Sprintf("%s (last at %s)", console.OneLine(by), console.Time(at)))
	}
	slices.Sort(others)
	return nil, fmt.Errorf("no guest was kept, because none in the recycle bin matches. Its guests were removed by %s",
		strings.Join(others, ", "))
}

// removerOf returns who has put a guest into the recycle bin. Older services only name the caller of its present request.
func removerOf(g *requests.RecycledGuest) string { return cmp.Or(g.RemovedBy, g.AskedBy) }
