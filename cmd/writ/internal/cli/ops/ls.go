package ops

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// listFlags are the filters of ops ls. The service applies them: see ops.Filter and status.Query.
type listFlags struct {
	all, everFailed                        bool
	states                                 []string
	class, node, signer, opID, from, until string
	vmid, limit                            int
	guest, search                          string
	cursor, atLeast                        string
}

func newOpsLsCmd(a *app) *cobra.Command {
	var (
		f apiclient.Flags
		l listFlags
	)
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List ops: those in flight, or with a filter",
		Long: `Lists operations, the newest first. Without a filter it lists those in flight, and those with a
corrupt stream, which need attention. Filters are combined with "and". --all lists everything.

A page that isn't the last one ends with the command for the next. Operations never change their
place in the list.

If a writ was voided before it was submitted, only its id is known. So --state voided finds
it, but not filters by class, guest, node or signer.

--guest and --vmid list the operations on the guest itself. writ changes --guest also lists the
deletions of its disks and backups.`,
		Example: `  writ ops ls
  writ ops ls --all --limit 20
  writ ops ls --state failed,corrupt --from 2026-11-01T00:00:00Z
  writ ops ls --ever-failed --node pve1 --from 7d
  writ ops ls --search OPS-123
  writ ops ls --guest web-3`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			filters := []string{"state", "class", "guest", "vmid", "node", "signer", "op-id", "search", "from", "until"}
			if err := console.NotEmpty(cmd, filters...); err != nil {
				return err
			}
			if err := console.OneOf(cmd, "guest", "vmid"); err != nil {
				return err
			}

			query, err := l.query(a.Now())
			if err != nil {
				return err
			}
			apiclient.FilterByGuest(query, l.guest)

			c, err := f.Open()
			if err != nil {
				return err
			}
			list, err := c.Ops(cmd.Context(), query)
			for err == nil && len(list.Ops) == 0 && list.Next != "" { // an empty page isn't always the last one
				query.Set("cursor", list.Next)
				list, err = c.Ops(cmd.Context(), query)
			}
			if err != nil {
				return err
			}

			l.printNotes(a.Err)
			if len(list.Ops) == 0 && l.node != "" {
				a.noteUnknownNode(cmd.Context(), c, l.node)
			}
			apiclient.ExplainEmpty(a.Err, query, len(list.Ops))
			c.NoteSeveralGuests(cmd.Context(), a.Err, query)
			a.warnOfUntil(l.until, query, func(q url.Values) bool {
				more, _ := c.Ops(cmd.Context(), q) // the list itself is right without the warning
				return len(more.Ops) > 0
			})
			return a.Show(list, func(w io.Writer) { listText(w, list, query.Get("state") == apiclient.UnendedStates, a.Now()) })
		},
	}

	asof.RegisterWithRenames(a.Console, cmd, &f, asof.Ops, changesOfExport)
	fl := cmd.Flags()
	fl.BoolVar(&l.all, "all", false, "all ops, not just those in flight")
	fl.StringSliceVar(&l.states, "state", nil, "ops in one of these states: "+strings.Join(listStates, ", "))
	fl.BoolVar(&l.everFailed, "ever-failed", false, "ops with a failed attempt, even if a later one succeeded")
	fl.StringVar(&l.class, "class", "", "ops of this class, such as guest-destroy")
	fl.StringVar(&l.guest, "guest", "", "ops on the guest with this name or VMID, but not on its disks and backups")
	fl.IntVar(&l.vmid, "vmid", 0, "ops on the guest with this VMID")
	fl.StringVar(&l.node, "node", "", "ops that name this node, or were sent to it")
	fl.StringVar(&l.signer, "signer", "", "ops that this person signed; writ changes --signer also has requests that haven't run")
	fl.StringVar(&l.opID, "op-id", "", "the op with this attempt")
	fl.StringVar(&l.search, "search", "", "ops with this text in a name, number, node, person, reason or failure")
	fl.StringVar(&l.from, "from", "", "ops that began since this time, such as 2026-11-23T09:00:00Z, or in the last 24h or 7d")
	fl.StringVar(&l.until, "until", "", "ops that began before this time, or more than 24h or 7d ago")
	fl.IntVar(&l.limit, "limit", 0, "the most ops to list, up to 500 (default 100)")
	fl.StringVar(&l.cursor, "cursor", "", "continue after the previous page")
	fl.StringVar(&l.atLeast, "at-least", "", "wait until the list includes this cursor of the ledger")
	console.Complete(cmd, "state", listStates)
	console.Complete(cmd, "class", op.Classes())
	return cmd
}

var listStates = append([]string{
	"in-flight", "started", "launching", "task-running", "succeeded", "failed", "failed-clean", "voided", "corrupt", "running", "ended",
}, ops.StatusWords()...)

// query returns the query of the request to the service.
func (l *listFlags) query(now time.Time) (url.Values, error) {
	if slices.Contains(l.states, "indeterminate") {
		return nil, console.Usagef(`--state "indeterminate" is an outcome, and such ops are still in flight: list them with writ recovery ls`)
	}
	if err := checkWords("state", l.states, listStates); err != nil {
		return nil, err
	}

	q := url.Values{}
	set := func(name, value string) {
		if value != "" {
			q.Set(name, value)
		}
	}
	set("state", strings.Join(l.states, ","))
	set("class", l.class)
	set("node", l.node)
	set("signer", l.signer)
	set("search", l.search)
	set("op_id", cmp.Or(apiclient.BareID(l.opID), l.opID))
	if l.everFailed {
		q.Set("ever_failed", "true")
	}
	if l.vmid != 0 {
		q.Set("vmid", strconv.Itoa(l.vmid))
	}

	for _, t := range []struct{ name, value string }{{"from", l.from}, {"until", l.until}} {
		at, err := pointInTime(t.value, now)
		if err != nil {
			return nil, console.Usagef("--%s %q: %w", t.name, t.value, err)
		}
		set(t.name, at)
	}

	if len(l.states) > 0 && l.all {
		return nil, console.Usagef("--all and --state can't be given together")
	}
	if len(q) == 0 && !l.all && l.guest == "" {
		q.Set("state", apiclient.UnendedStates)
	}

	if l.limit != 0 {
		q.Set("limit", strconv.Itoa(l.limit))
	}
	set("cursor", l.cursor)
	set("at_least", l.atLeast)
	return q, nil
}

// printNotes points to what people may expect of a filter, but won't find with it.
func (l *listFlags) printNotes(w io.Writer) {
	if slices.Contains(l.states, "failed") && !l.everFailed {
		fmt.Fprintln(w, "Note: a retry hides the failure before it. To find those ops too, use --ever-failed in place of --state.")
	}
	if slices.Contains(l.states, "refused") {
		fmt.Fprintln(w, "Note: a writ that is refused on submission never becomes an op. To list those, run writ refusals")
	}
	if l.opID != "" && !apiclient.IsOpID(apiclient.BareID(l.opID)) {
		fmt.Fprintf(w, "Note: --op-id takes all %d digits of an attempt's id. For any other id, run writ ops show ID\n", op.OpIDDigits)
	}
}

// noteUnknownNode says so if no op at all names a node.
func (a *app) noteUnknownNode(ctx context.Context, c *apiclient.Client, node string) {
	all, err := c.Ops(ctx, url.Values{"node": {node}, "limit": {"1"}}) // the list is right without the note
	if err == nil && all.CaughtUp && len(all.Ops) == 0 && all.Next == "" {
		fmt.Fprintf(a.Err, "Note: no op in any state names the node %q. Check its spelling.\n", node)
	}
}

func checkWords(flag string, given, known []string) error {
	for _, word := range given {
		if !slices.Contains(known, word) {
			return console.Usagef("--%s %q is not one of %s", flag, word, strings.Join(known, ", "))
		}
	}
	return nil
}

// unknownList is printed instead of an empty list that lags behind the ledger.
const unknownList = "Whether there are any is unknown. See writ status"

func listText(w io.Writer, list ops.OpList, inFlight bool, now time.Time) {
	w = console.SafeWriter{W: w}
	if !list.CaughtUp {
		fmt.Fprintln(w, "The list lags behind the ledger: ops may be missing.")
	}
	console.PrintGaps(w, list.Incomplete)
	switch {
	case len(list.Ops) == 0 && !list.CaughtUp:
		fmt.Fprintln(w, unknownList)
	case len(list.Ops) == 0 && inFlight:
		fmt.Fprintln(w, "No op is in flight.\nwrit ops --all lists those that have ended.")
	case len(list.Ops) == 0:
		fmt.Fprintln(w, "No matching op.")
	default:
		listTable(w, list.Ops, inFlight, now)
	}
	console.PrintMore(w, list.Next)
}

func listTable(w io.Writer, items []ops.OpItem, inFlight bool, now time.Time) {
	t := console.NewTable(w)
	head := "ID\tCLASS\tTARGET\tSTATE\tBEGAN\tDETAIL"
	if inFlight {
		head = "ID\tCLASS\tTARGET\tSTATE\tFOR\tWHY"
	}
	fmt.Fprintln(t, head)

	for _, o := range items {
		state := o.State
		switch {
		case o.Corrupt != "":
			state = "corrupt"
		case o.Status != nil && slices.Contains(ops.StatusWords(), o.Status.Word()):
			state, o.Detail = o.Status.Word(), o.Status.Why
		case o.Status != nil && o.Status.MayHaveRun: // its effect on record proves nothing
		case o.State == "failed":
			state += ", effect " + o.Effect
		case o.Outcome == "unknown":
			state += ", outcome unknown"
		}

		when := console.ExactTime(o.Began)
		if inFlight {
			when = now.Sub(o.Since).Round(time.Second).String()
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", op.Nonce(o.Nonce).Short(), o.Class,
			cmp.Or(console.OneLine(o.Title), apiclient.TargetText(o.Target, o.Name)), state+apiclient.DoubtText(o.Status),
			when, detailText(&o))
	}
	_ = t.Flush()
}

// detailText returns an op's detail, which is a person's reason if that person has ended the op.
func detailText(o *ops.OpItem) string {
	return console.Reason(o.Detail, o.EndedBy != "" || (o.Status != nil && o.Status.EndedBy != ""))
}
