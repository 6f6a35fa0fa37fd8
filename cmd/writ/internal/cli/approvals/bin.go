package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func newBinCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bin", Short: "List the guests in the recycle bin, or destroy one now",
		Long: `If a rule of the policy says undo: 14d, guests that people want destroyed first spend 14 days in
the recycle bin, switched off and protected. Until its day, you can keep a guest: writ keep`,
	}

	var f apiclient.Flags
	ls := &cobra.Command{
		Use: "ls", Short: "List the guests in the recycle bin, the next to be destroyed first", Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, query, err := f.OpenList(cmd, "state", "guest")
			if err != nil {
				return err
			}
			var list requests.RecycledList
			if err := c.Get(cmd.Context(), "/v1/bin?"+query.Encode(), &list); err != nil {
				return err
			}

			apiclient.ExplainEmpty(a.Err, query, len(list.Guests))
			return a.Show(list, func(w io.Writer) {
				if len(query) > 0 && len(list.Guests)+list.Unreadable == 0 {
					fmt.Fprintln(w, "No matching guest.")
					return
				}
				binText(w, list)
				if isNow := f.Replay == nil; isNow && len(list.Guests) > 0 && len(list.Storages) > 0 {
					fmt.Fprintln(w, "To free space now: writ bin destroy GUEST")
				}
				leftoversText(cmd.Context(), w, c)
			})
		},
	}

	asof.Register(a.Console, ls, &f, asof.Guests)
	ls.Flags().String("state", "", "only guests in this state, such as waiting or stranded")
	ls.Flags().String("guest", "", "only the guest with this name or VMID")
	cmd.AddCommand(ls, newBinDestroyCmd(a), newBinDismissCmd(a))
	return console.ListByDefault(cmd)
}

// emptyBinText doesn't call the recycle bin empty if the caller only sees a part of it.
func emptyBinText(partial bool) string {
	if partial {
		return "None of your requests has a guest in the recycle bin."
	}
	return "The recycle bin is empty."
}

func unreadableText(guests int) string {
	return console.Count(guests, "guest has", "guests have") + " an unreadable record, and may be in the recycle bin. " +
		"See writ audit verify"
}

func comingText(w io.Writer, coming *requests.ComingRemovals) {
	for _, sentence := range coming.Sentences() {
		console.Paragraph(w, console.OneLine(sentence))
	}
}

func binText(w io.Writer, list requests.RecycledList) {
	w = console.SafeWriter{W: w}
	if list.Unreadable > 0 {
		console.Paragraph(w, unreadableText(list.Unreadable))
	} else if len(list.Guests) == 0 {
		fmt.Fprintln(w, emptyBinText(list.Partial))
	}
	comingText(w, list.Coming)
	if len(list.Guests) == 0 {
		return
	}

	t := console.NewTable(w)
	fmt.Fprintln(t, "GUEST\tSTATE\tDUE\tSIZE\tREQUESTER\tREASON")
	for i := range list.Guests {
		g, size := &list.Guests[i], "unknown"
		if g.Size > 0 {
			size = console.HumanBytes(g.Size)
		}
		name := apiclient.TargetText(g.Target, g.Name)
		if g.Template {
			name += ", a template"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n",
			name, g.OrderStatus().Guest, destroyed(g),
			size, console.OneLine(ops.ShownRequester(g.Origin, g.RequestedBy, g.AskedBy, g.Reason)), console.OneLine(g.Reason))
	}
	_ = t.Flush()

	for i := range list.Guests {
		if g := &list.Guests[i]; g.Why != "" {
			console.Paragraph(w, apiclient.TargetText(g.Target, g.Name)+": "+console.Reason(g.Why, g.OrderStatus().GuestKept()))
		}
	}

	if len(list.Storages) == 0 {
		return
	}
	fmt.Fprintln(w)
	t = console.NewTable(w)
	fmt.Fprintln(t, "STORAGE\tHELD BY THE BIN")
	for _, s := range list.Storages {
		fmt.Fprintf(t, "%s\t%s\n", s.Storage, console.TotalBytes(s.Size, s.Incomplete))
	}
	_ = t.Flush()
}

// destroyed says when a guest is destroyed, and what is missing for that.
func destroyed(g *requests.RecycledGuest) string {
	s := g.OrderStatus()
	day := console.Time(s.RunsAt)
	switch {
	case s.GuestKept(), s.Outcome == request.OutcomeKept:
		return "no: it was kept"
	case s.WaitsFor == request.NeedSettlement:
		return "unknown: see writ recovery ls"
	case s.Phase == request.PhaseRunning, s.Outcome == request.OutcomeSucceeded:
		return "now"
	case s.IsOver():
		return "no: request it again, or keep it"
	case s.Blocked:
		return "no: see writ status " + g.Nonce[:8]
	case s.HeldBy() == request.NeedUnfreeze:
		return "not during the freeze"
	case s.IsHeld():
		return "not yet: see below"
	case s.WaitsFor == request.NeedApproval && g.NoBackup:
		return day + ", if approved and backed up"
	case s.WaitsFor == request.NeedApproval:
		return day + ", if approved"
	case s.WaitsFor == request.NeedBackup:
		return day + ", if backed up"
	case s.WaitsFor == request.NeedShutdown:
		return day + " at the earliest, if shut down"
	case s.WaitsFor == request.NeedQueue:
		return "after others on its storage"
	case s.Guest == bin.StateDue:
		return "as soon as possible"
	}
	return day
}

// fateText completes a sentence about a guest in the recycle bin.
func fateText(g *requests.RecycledGuest) string {
	switch s := g.OrderStatus(); {
	case s.GuestKept(), s.Outcome == request.OutcomeKept:
		return "is kept"
	case s.WaitsFor == request.NeedSettlement:
		return "has an unknown outcome"
	case s.IsOver() && s.Outcome != request.OutcomeSucceeded:
		return "is stranded"
	case s.Blocked:
		return "can't be destroyed: see writ bin"
	case s.Guest == bin.StateDue && (s.WaitsFor == request.NeedObstacle || s.WaitsFor == request.NeedBackup):
		return "is overdue" // the list of problems says why
	case s.HeldBy() == request.NeedObstacle:
		return "is held back: see writ bin"
	case s.IsHeld():
		return "is waiting for " + s.HeldBy().What()
	}
	return "is destroyed " + destroyed(g)
}

// guestFlags name one guest.
type guestFlags struct{ qemu, lxc int }

func (f *guestFlags) register(cmd *cobra.Command) {
	cmd.Flags().IntVar(&f.qemu, "qemu", 0, "in place of GUEST: the VMID of a virtual machine")
	cmd.Flags().IntVar(&f.lxc, "lxc", 0, "in place of GUEST: the VMID of a container")
}

// open returns a client, and the guest that the flags or the argument name.
func (f *guestFlags) open(ctx context.Context, connect func() (*apiclient.Client, error), args []string) (*apiclient.Client, op.Guest, error) {
	if len(args) == 0 && (f.qemu == 0) == (f.lxc == 0) {
		return nil, op.Guest{}, console.Usagef("name exactly one guest: " +
			"by its name or number, or with either --qemu VMID or --lxc VMID")
	}
	c, err := connect()
	switch {
	case err != nil:
		return nil, op.Guest{}, err
	case f.lxc != 0:
		return c, op.Guest{Type: op.LXC, VMID: f.lxc}, nil
	case f.qemu != 0:
		return c, op.Guest{Type: op.QEMU, VMID: f.qemu}, nil
	}
	g, err := findWaiting(ctx, c, args[0])
	return c, g, err
}

// findWaiting prefers the guests that wait, in the recycle bin or outside.
// A guest's successor often has its name, and the host may be down.
func findWaiting(ctx context.Context, c *apiclient.Client, name string) (op.Guest, error) {
	waiting, err := listWaitingFor(ctx, c, name)
	if err != nil {
		return op.Guest{}, err
	}
	return findAmong(ctx, c, waiting, name)
}

// listWaitingFor lists the waiting guests for a search by name or VMID. The host also knows which guest has a VMID, so VMIDs
// needn't wait for lists whose views are being built.
func listWaitingFor(ctx context.Context, c *apiclient.Client, names ...string) ([]writfile.NamedGuest, error) {
	names = expandVMIDLists(names, nil)
	areVMIDs := strings.Trim(strings.Join(names, ""), "0123456789") == ""
	if areVMIDs {
		brief, cancel := context.WithTimeout(ctx, briefLookup)
		defer cancel()
		if waiting, err := listWaiting(brief, c.Once()); err == nil {
			return waiting, nil
		}
		if _, err := c.Once().FindGuests(brief, names...); err == nil {
			return nil, nil // findAmong then finds them on the host
		}
	}
	return listWaiting(ctx, c)
}

// briefLookup limits how long a lookup can delay a keep that works without it.
const briefLookup = 5 * time.Second

func listWaitingBriefly(ctx context.Context, c *apiclient.Client) ([]writfile.NamedGuest, error) {
	ctx, cancel := context.WithTimeout(ctx, briefLookup)
	defer cancel()
	return listWaiting(ctx, c.Once())
}

// listWaiting returns the guests that wait, have an open request, or are about to be removed. It doesn't need the host.
func listWaiting(ctx context.Context, c *apiclient.Client) ([]writfile.NamedGuest, error) {
	list, err := c.Bin(ctx)
	if err != nil {
		return nil, err
	}
	open, err := c.OpenRequests(ctx)
	if err != nil {
		return nil, err
	}

	var all []writfile.NamedGuest
	add := func(t ops.Target, name string) {
		if g := t.Guest; g != nil && !slices.ContainsFunc(all, func(other writfile.NamedGuest) bool { return other.VMID == g.VMID }) {
			all = append(all, writfile.NewNamedGuest(g.Type, g.VMID, name))
		}
	}

	for i := range list.Guests {
		add(list.Guests[i].Target, list.Guests[i].Name)
	}
	for i := range open {
		if open[i].Wait != nil {
			add(open[i].Target, open[i].Name)
		}
	}

	waiting := slices.Clone(all) // a waiting guest takes precedence over others with the same name
	for i := range open {
		if _, err := writfile.FindGuest(waiting, open[i].Name); errors.Is(err, writfile.ErrNoSuchGuest) {
			add(open[i].Target, open[i].Name)
		}
	}
	for _, g := range list.Coming.List() {
		if _, err := writfile.FindGuest(waiting, g.Name); errors.Is(err, writfile.ErrNoSuchGuest) {
			add(g.Target, g.Name)
		}
	}
	return all, nil
}

// findAmong finds a guest among those that wait, or else on the host.
func findAmong(ctx context.Context, c *apiclient.Client, waiting []writfile.NamedGuest, name string) (op.Guest, error) {
	if g, err := writfile.FindGuest(waiting, name); !errors.Is(err, writfile.ErrNoSuchGuest) {
		return g, err
	}
	return findOnHost(ctx, c, name)
}

// findOnHost finds a guest that doesn't wait.
func findOnHost(ctx context.Context, c *apiclient.Client, name string) (op.Guest, error) {
	found, err := c.Once().FindGuests(ctx, name)
	if err == nil {
		return found[0], nil
	}

	vmid, _ := strconv.Atoi(name)
	if vmid >= op.MinVMID && errors.As(err, new(*route.Problem)) {
		return op.Guest{Type: op.QEMU, VMID: vmid}, nil // without the host, a keep still declines the orders for that VMID
	}

	if errors.Is(err, writfile.ErrNoSuchGuest) {
		const advice = "To cancel the deletion of a former guest's backups or volumes, run writ keep with --qemu VMID or --lxc VMID"
		gone := destroyedError(ctx, c, name)
		switch {
		case gone != nil:
			return op.Guest{}, fmt.Errorf("%w\n%s", gone, advice)
		case vmid >= op.MinVMID:
			return op.Guest{}, fmt.Errorf("%q isn't in the recycle bin, and %w\n%s", name, err, advice)
		}
	}
	return op.Guest{}, fmt.Errorf("%q isn't in the recycle bin, has no open request, and %w\n"+
		"Try its number, or list the guests in the bin: writ bin", name, err)
}

// errDestroyed is part of each destroyedError.
var errDestroyed = errors.New("was destroyed")

// destroyedError says when writ last destroyed a guest with a name or VMID. It is nil if the caller can read of none.
func destroyedError(ctx context.Context, c *apiclient.Client, name string) error {
	query := url.Values{"class": {string(op.GuestDestroy)}, "state": {"succeeded"}, "limit": {"1"}}
	apiclient.FilterByGuest(query, name)
	list, _ := c.Once().Ops(ctx, query) // the caller has another error to report
	if len(list.Ops) == 0 {
		return nil
	}

	last := list.Ops[0]
	return fmt.Errorf("%s %w on %s, so only a backup can bring it back. To see who approved that: writ audit why %.8s",
		apiclient.TargetText(last.Target, last.Name), errDestroyed, console.Time(last.Since), last.Nonce)
}

// findInBin returns a guest's entry in the recycle bin, or an error if it has none.
func findInBin(ctx context.Context, c *apiclient.Client, g op.Guest) (*requests.RecycledGuest, error) {
	list, err := c.Bin(ctx)
	if err != nil {
		return nil, err
	}
	for i := range list.Guests {
		if t := list.Guests[i].Target.Guest; t != nil && op.GuestType(t.Type) == g.Type && t.VMID == g.VMID {
			return &list.Guests[i], nil
		}
	}
	return nil, notInBin(g)
}

func notInBin(g op.Guest) error {
	// A guest that was restored from a backup can have the marks, but writ only changes guests that are on record.
	return fmt.Errorf("%s %d isn't in the recycle bin, or you may not see it there (writ bin ls). "+
		"If it was restored from a backup made there, see writ keep --help", g.Type, g.VMID)
}

func newBinDestroyCmd(a *app) *cobra.Command {
	var f requestFlags
	var guest guestFlags
	cmd := &cobra.Command{
		Use:   "destroy GUEST",
		Short: "Request that a guest in the recycle bin is destroyed now",
		Long: `Requests that a guest in the recycle bin is destroyed before its day. That happens as soon as a role
without undo has approved it. Until then, and if people decline it, the guest waits as before.
If the policy has no such role, the refusal shows the lines to add.

Without --reason, the request says that you gave none, and quotes who removed the guest and why.

The exit codes are those of writ request. It is 1 if the guest isn't in the recycle bin.`,
		Example: "  writ bin destroy web-3 --reason 'OPS-131: local-lvm is full'",
		Args:    writfile.GuestArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, g, err := guest.open(cmd.Context(), f.client.Open, args)
			if err != nil {
				return err
			}
			return a.destroyNow(cmd.Context(), c, f, g)
		},
	}

	f.client.Register(cmd)
	guest.register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.reason, "reason", "", "why, in one line: people read it before they sign")
	fl.StringVar(&f.role, "role", "", "the role in which people approve (default: the one that needs the fewest)")
	fl.BoolVar(&f.wait, "wait", false, "wait until it is approved and has run")
	return cmd
}

// destroyNow requests the op that a guest in the recycle bin waits for, without the wait.
func (a *app) destroyNow(ctx context.Context, c *apiclient.Client, f requestFlags, g op.Guest) error {
	there, err := findInBin(ctx, c, g)
	if err != nil {
		return err
	}
	if there.Since.IsZero() {
		return fmt.Errorf("%s %d hasn't reached the recycle bin: see writ bin ls", g.Type, g.VMID)
	}
	v, err := readReview(ctx, c, op.Nonce(there.Nonce))
	if err != nil {
		return err
	}

	reason := cmp.Or(f.reason, apiclient.ReasonFromRemoval(v.order))
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &g}, Params: v.order.Params}
	return a.request(ctx, c, f, client.Request{Intent: in, Reason: reason, Role: f.role, AtOnce: true, SetAside: v.order.SetAside})
}
