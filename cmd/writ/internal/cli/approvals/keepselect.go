package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// removalFlags select guests by their removal.
type removalFlags struct{ by, since string }

func (f *removalFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.by, "removed-by", "", "in place of GUEST: all guests that this client or person has removed, or is about to")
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

// A removal is an order by which a guest is in the recycle bin, or may still be destroyed.
type removal struct {
	nonce   string
	guest   op.Guest
	by      string
	at      time.Time
	arrived bool
}

// removalsIn lists what the flags can select. The next guest to be destroyed comes first: a queued destroy may be seconds away, and
// one that was sent can't be stopped. Without a caller, only removals on their way into the recycle bin count, because --since alone
// must not decline other people's requests.
func (f *removalFlags) removalsIn(list requests.RecycledList) []removal {
	guestOf := func(t ops.Target) op.Guest { return op.Guest{Type: op.GuestType(t.Guest.Type), VMID: t.Guest.VMID} }

	var first, arrived, last []removal
	for i := range list.Guests {
		g := &list.Guests[i]
		at := cmp.Or(g.Since, g.Wait.At) // a guest on its way in has no time yet
		arrived = append(arrived, removal{nonce: g.Nonce, guest: guestOf(g.Target), by: g.RemovedBy, at: at, arrived: true})
	}

	for _, g := range list.Coming.List() {
		r := removal{nonce: g.Nonce, guest: guestOf(g.Target), by: g.RemovedBy, at: g.Since}
		switch {
		case f.by == "" && !g.ToBin:
		case request.Stage(g.Stage) == request.StageQueued && !g.ToBin:
			first = append(first, r)
		default:
			last = append(last, r)
		}
	}
	return slices.Concat(first, arrived, last)
}

func (f *removalFlags) selectFrom(list requests.RecycledList, earliest time.Time) []removal {
	return slices.DeleteFunc(f.removalsIn(list), func(r removal) bool { return (f.by != "" && f.by != r.by) || r.at.Before(earliest) })
}

// keepSelected keeps the guests that the flags select, and then checks whether their caller has removed more.
func (a *app) keepSelected(ctx context.Context, c *apiclient.Client, f removalFlags, earliest time.Time, reason string) error {
	selected, err := f.find(ctx, c, earliest, a.Err)
	if err != nil {
		return withToolWarning(warnIfUnavailable(err))
	}

	var guests []*keepTarget
	for _, r := range selected {
		isInBin := slices.ContainsFunc(selected, func(other removal) bool { return other.guest == r.guest && other.arrived })
		guests = append(guests, &keepTarget{Guest: r.guest, waits: true, isComing: !isInBin, removedBy: r.by})
	}

	err = a.keepAll(ctx, c, guests, reason)
	a.warnOfFurtherRemovals(ctx, c, f, earliest, selected)
	return err
}

// find returns the selected removals. It warns if the selection may lack some.
func (f *removalFlags) find(ctx context.Context, c *apiclient.Client, earliest time.Time, warn io.Writer) ([]removal, error) {
	list, err := c.Bin(ctx)
	if err != nil {
		return nil, err
	}
	if len(list.Guests) > 0 && list.Guests[0].RemovedBy == "" && f.by != "" {
		return nil, apiclient.ErrTooOld
	}

	if list.Unreadable > 0 {
		fmt.Fprintln(warn, unreadableText(list.Unreadable))
	}
	if list.Partial {
		fmt.Fprintln(warn, "Your token lacks the scope read, so this only finds the guests of your own requests.")
	}
	if list.Coming != nil && list.Coming.Unknown != "" {
		fmt.Fprintf(warn, "This may miss some guests, because %s. Run writ freeze, and then this command again.\n",
			console.OneLine(list.Coming.Unknown))
	}

	if selected := f.selectFrom(list, earliest); len(selected) > 0 {
		return selected, nil
	}

	newest := make(map[string]time.Time) // by client
	for _, r := range f.removalsIn(list) {
		if r.at.After(newest[r.by]) {
			newest[r.by] = r.at
		}
	}
	if len(newest) == 0 {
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

// warnOfFurtherRemovals names the callers whose removals have arrived since the selection. The keeps hold whatever this finds.
func (a *app) warnOfFurtherRemovals(ctx context.Context, c *apiclient.Client, f removalFlags, earliest time.Time, known []removal) {
	ctx, cancel := context.WithTimeout(ctx, briefLookup)
	defer cancel()

	list, err := c.Once().Bin(ctx)
	if err != nil {
		fmt.Fprintf(a.Err, "Can't check whether more removals have arrived: %s\n", console.OneLine(err.Error()))
		return
	}

	further := make(map[string]int) // by client
	for _, r := range f.selectFrom(list, earliest) {
		isKnown := slices.ContainsFunc(known, func(k removal) bool { return k.nonce == r.nonce })
		if !isKnown {
			further[r.by]++
		}
	}

	for _, by := range slices.Sorted(maps.Keys(further)) {
		fmt.Fprintf(a.Err, "%s has sent %s meanwhile, which this command hasn't stopped. Run writ freeze, and then this command again.\n",
			console.OneLine(by), console.Count(further[by], "more removal", "more removals"))
	}
}
