package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// A keepTarget is a guest to keep, or a name and the reason why no guest was found for it.
type keepTarget struct {
	op.Guest

	name string
	err  error
}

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
func (f *removalFlags) find(ctx context.Context, c *apiclient.Client, earliest time.Time, warn io.Writer) (guests []keepTarget, _ error) {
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
			guests = append(guests, keepTarget{Guest: op.Guest{Type: op.GuestType(g.Target.Guest.Type), VMID: g.Target.Guest.VMID}})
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

// keepSeveral keeps the guests that the arguments name, or else those that the flags select.
func (a *app) keepSeveral(ctx context.Context, service apiclient.Flags, f removalFlags, names []string, reason string) error {
	earliest, err := f.earliest(a.Now())
	if err != nil {
		return err
	}
	c, err := service.Open()
	if err != nil {
		return err
	}
	var guests []keepTarget
	if len(names) > 0 {
		guests, err = findAllWaiting(ctx, c, names)
	} else {
		guests, err = f.find(ctx, c, earliest, a.Err)
	}
	if err != nil {
		return withToolWarning(warnIfUnavailable(err))
	}
	return a.keepAll(ctx, c, guests, reason)
}

func findAllWaiting(ctx context.Context, c *apiclient.Client, names []string) (guests []keepTarget, _ error) {
	waiting, err := listWaitingFor(ctx, c, names...)
	if err != nil {
		return nil, err
	}
	for _, name := range expandVMIDLists(names, waiting) {
		g, err := findAmong(ctx, c, waiting, name)
		if err != nil {
			guests = append(guests, keepTarget{name: name, err: err})
		} else if !slices.ContainsFunc(guests, func(t keepTarget) bool { return t.Guest == g }) {
			guests = append(guests, keepTarget{Guest: g})
		}
	}
	return guests, nil
}

func isVMIDList(arg string) bool {
	vmids, _ := writfile.ParseVMIDs(arg) // anything else is a name
	return len(vmids) > 1
}

// expandVMIDLists replaces an argument such as 110-112 with its numbers, unless a waiting guest has that name.
func expandVMIDLists(args []string, waiting []writfile.NamedGuest) (names []string) {
	for _, arg := range args {
		vmids, err := writfile.ParseVMIDs(arg)
		if err != nil || slices.ContainsFunc(waiting, func(g writfile.NamedGuest) bool { return g.Name == arg }) {
			names = append(names, arg)
			continue
		}
		for _, vmid := range vmids {
			names = append(names, strconv.Itoa(vmid))
		}
	}
	return names
}

// keepNumbered keeps the guests that --qemu and --lxc list.
func (a *app) keepNumbered(ctx context.Context, service apiclient.Flags, machines, containers []int, reason string) error {
	c, err := service.Open()
	if err != nil {
		return err
	}

	var guests []keepTarget
	for _, vmid := range machines {
		guests = append(guests, keepTarget{Guest: op.Guest{Type: op.QEMU, VMID: vmid}})
	}
	for _, vmid := range containers {
		guests = append(guests, keepTarget{Guest: op.Guest{Type: op.LXC, VMID: vmid}})
	}
	return a.keepAll(ctx, c, guests, reason)
}

// keep keeps the guest, and reports any error as a failed outcome.
func (t keepTarget) keep(ctx context.Context, c *apiclient.Client, reason string) (o requestOutcome) {
	err := t.err
	if err == nil {
		if o, err = keepOne(ctx, c, t.Guest, reason); err == nil {
			return o
		}
	}
	code := console.ExitFailed
	if errors.As(err, new(*console.UsageError)) {
		code = console.ExitUsage
	}
	problem := &route.Problem{Reason: route.NotFound, Detail: err.Error()}
	o = requestOutcome{Safe: new(false), Failure: apiclient.Failure{Problem: problem, Code: code}}
	if !errors.Is(err, errDestroyed) {
		o.Warning = toolWarning
	}
	return o
}

// keepAll keeps guests one after the other. A failure doesn't stop it, because the other guests would be destroyed.
func (a *app) keepAll(ctx context.Context, c *apiclient.Client, guests []keepTarget, reason string) error {
	var all outcomes
	var failed []string
	var kept []*requests.OpRequest
	declined := 0
	for _, g := range guests {
		if ctx.Err() != nil {
			return console.ErrInterrupted
		}

		o := g.keep(ctx, c, reason)
		all.Warning = cmp.Or(all.Warning, o.Warning)
		if o.Code != console.ExitOK {
			failed = append(failed, cmp.Or(g.name, strconv.Itoa(g.VMID)))
		} else if onlyDeclined(o.Request) {
			declined++
		}
		if o.Request != nil {
			kept = append(kept, o.Request)
		}

		if o.Request == nil && g.err == nil && !a.JSON {
			fmt.Fprintf(a.Out, "%s %d: ", g.Type, g.VMID)
		}
		if err := a.addOutcome(&all, o, func(w io.Writer, r *requests.OpRequest) { keptText(w, r, reason) }); err != nil {
			return err
		}
	}

	a.printRemainder(all.remainder)
	if !a.JSON {
		fmt.Fprintln(a.Out, keptSummary(len(guests), declined, failed))
		warnOfRotations(a.Out, kept...)
	}
	return a.showOutcomes(all)
}

func keptSummary(guests, declined int, failed []string) (summary string) {
	if declined > 0 {
		summary = fmt.Sprintf("\n%s protected: writ has only declined open orders.", console.Count(declined, "guest isn't", "guests aren't"))
	}
	switch kept := guests - declined - len(failed); {
	case len(failed) > 0:
		summary += fmt.Sprintf("\n%d of %d kept. To try the rest again: writ keep %s", kept, guests, strings.Join(failed, " "))
	case kept > 0:
		summary += fmt.Sprintf("\n%s kept. Kept guests stay off until you start them. If a tool removed them, pause it first.",
			console.Count(kept, "guest is", "guests are"))
	}
	return summary
}
