package ops

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func newChangesCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{Use: "changes", Short: "See who changed what"}
	cmd.AddCommand(newChangesLsCmd(a))
	return console.ListByDefault(cmd)
}

// changeFilters are the flags of changes ls that have the names of the service's query parameters.
var changeFilters = []string{
	"state", "class", "signer", "vmid", "node", "person", "search", "outcome", "from", "until", "limit",
}

func newChangesLsCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var cursor, guest string
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List operations and other changes",
		Long: `Lists operations, all other changes that passed the gateway for
Proxmox VE, the attempts that it refused, and what was destroyed outside
writ, the newest first. Filters are combined with "and". Without --json, it also
lists approvals, standing orders, freezes and changes of the policy. It then
leaves out the temporary protections of backups that writ has set or lifted,
unless you give --class backup-pin or --class backup-unpin.

--person finds an operation by its requester, by the tool, agent or login that
called for it, and by those who submitted, approved, withdrew or settled it.

A change has the outcome "started" if Proxmox VE runs it as a task. writ doesn't
follow those: Proxmox VE's task history says how they ended.

Other changes that were made at the host's own address aren't recorded.`,
		Example: `  writ changes ls
  writ changes ls --vmid 105 --from 7d
  writ changes ls --outcome refused
  writ changes ls --person terraform --json`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			query, err := a.changesQuery(cmd, cursor, guest)
			if err != nil {
				return err
			}

			c, err := f.Open()
			if err != nil {
				return err
			}
			return a.listChanges(cmd.Context(), c, query, cmd.Flag("until").Value.String())
		},
	}

	asof.RegisterWithChanges(a.Console, cmd, &f, asof.Ops, changesOfExport)
	fl := cmd.Flags()
	fl.String("state", "", "only operations, in one of these states: "+strings.Join(listStates, ", "))
	fl.String("class", "", "only operations of this class, such as guest-destroy")
	fl.String("signer", "", "only this person's approvals, and the operations and standing orders that they signed")
	fl.StringVar(&guest, "guest", "", "changes of the guest with this name or VMID, and of its disks and backups")
	fl.Int("vmid", 0, "changes of the guest with this VMID, and of its disks and backups")
	fl.String("node", "", "changes on this node")
	fl.String("person", "", "changes by this user or program, and every operation in which they were involved")
	fl.String("search", "", "changes with this text, such as a parameter or value")
	fl.String("outcome", "", "changes with this outcome: "+strings.Join(outcomes, ", "))
	fl.String("from", "", "changes since this time, such as 2026-11-23T09:00:00Z, or in the last 24h or 7d")
	fl.String("until", "", "changes before this time, or more than 24h or 7d ago")
	fl.Int("limit", 0, "the most changes to list, up to 500 (default 100)")
	fl.StringVar(&cursor, "cursor", "", "continue after the previous page")
	console.Complete(cmd, "outcome", outcomes)
	return cmd
}

// changesQuery validates the flags, and converts them to the service's query.
func (a *app) changesQuery(cmd *cobra.Command, cursor, guest string) (url.Values, error) {
	if err := console.NotEmpty(cmd, changeFilters...); err != nil {
		return nil, err
	}

	query := url.Values{}
	if cursor != "" {
		query.Set("cursor", cursor)
	}
	for _, name := range changeFilters {
		flag := cmd.Flag(name)
		if !flag.Changed {
			continue
		}
		if err := a.setChangeFilter(query, name, flag.Value.String()); err != nil {
			return nil, err
		}
	}

	if err := cmp.Or(console.NotEmpty(cmd, "guest"), console.OneOf(cmd, "guest", "vmid")); err != nil {
		return nil, err
	}
	apiclient.FilterByGuest(query, guest)
	return query, nil
}

// setChangeFilter validates the value of one flag, and sets it in the query.
func (a *app) setChangeFilter(query url.Values, name, value string) error {
	if name == "outcome" && !slices.Contains(outcomes, value) && slices.Contains(ops.StatusWords(), value) {
		name = "state" // the list shows these words in place of withdrawn
	}

	switch name {
	case "state":
		if err := checkWords(name, strings.Split(value, ","), listStates); err != nil {
			return err
		}
	case "outcome":
		if err := checkWords(name, strings.Split(value, ","), outcomes); err != nil {
			return err
		}
	case "from", "until":
		at, err := pointInTime(value, a.Now())
		if err != nil {
			return console.Usagef("--%s %q: %w", name, value, err)
		}
		value = at
	}

	query.Set(name, value)
	return nil
}

// listChanges prints one page of changes, after any warnings about its filters.
func (a *app) listChanges(ctx context.Context, c *apiclient.Client, query url.Values, typedUntil string) error {
	read := activityForPeople
	if a.JSON {
		read = activity
	}
	list, err := read(ctx, c, query)
	if err != nil {
		return err
	}

	apiclient.ExplainEmpty(a.Err, query, len(list.Items))
	c.NoteSeveralGuests(ctx, a.Err, query)
	a.warnOfUntil(typedUntil, query, func(q url.Values) bool {
		more, _ := read(ctx, c, q) // the list itself is right without the warning
		return len(more.Items) > 0
	})

	return a.Show(list, func(w io.Writer) { activityText(console.SafeWriter{W: w}, list) })
}

var outcomes = []string{"running", "started", "done", "failed", "unknown", "blocked", "withdrawn", "refused"}

// activityForPeople is like activity, but includes people's decisions, lists each keep once, and leaves out pins.
func activityForPeople(ctx context.Context, c *apiclient.Client, query url.Values) (ops.Activity, error) {
	more := url.Values{"decisions": {"true"}, "keeps_once": {"true"}}
	maps.Copy(more, query)
	return activity(ctx, c, more)
}

// decisionWords are the outcomes of the kinds of decisions.
var decisionWords = map[string]string{"approval": "approved", "freeze": "frozen", "unfreeze": "unfrozen"}

// activity returns the next page that isn't empty, or the last one.
func activity(ctx context.Context, c *apiclient.Client, query url.Values) (list ops.Activity, err error) {
	for {
		list = ops.Activity{}
		if err := c.Get(ctx, "/v1/activity?"+query.Encode(), &list); err != nil || len(list.Items) > 0 || list.Next == "" {
			return list, err
		}
		query.Set("cursor", list.Next)
	}
}

func activityText(w io.Writer, list ops.Activity) {
	if !list.RecordsChanges {
		console.Paragraph(w, "The gateway is off, so most changes by others aren't recorded. "+
			"To record all, set serve.proxmox_listen, and have clients use that address.")
	}
	if !list.CaughtUp {
		fmt.Fprintln(w, "The list lags behind the ledger: operations may be missing.")
	}
	console.PrintGaps(w, list.Incomplete)
	if len(list.Items) == 0 {
		fmt.Fprintln(w, "No matching change.")
	} else {
		t := console.NewTable(w)
		fmt.Fprintln(t, "TIME\tWHO\tOUTCOME\tWHAT")
		for _, item := range list.Items {
			fmt.Fprintln(t, activityRow(item))
		}
		_ = t.Flush()
	}
	console.PrintMore(w, list.Next)
}

// notRecorded stands for a person whom the record doesn't name, such as the author of a policy.
const notRecorded = "not recorded"

func orderText(o *ops.OpItem) string {
	if o.Class == "" && o.State == op.StateVoided.String() {
		return "writ " + op.Nonce(o.Nonce).Short() + ", with no attempt on record"
	}
	return cmp.Or(o.Title, o.Class+" of "+apiclient.TargetText(o.Target, o.Name))
}

func activityRow(item ops.ActivityItem) string {
	row := func(at time.Time, who, outcome, what string) string {
		return strings.Join([]string{console.ExactTime(at), cmp.Or(who, "-"), outcome, console.OneLine(what)}, "\t")
	}
	switch {
	case item.Gap != nil:
		return row(item.Gap.From, "", "unknown",
			fmt.Sprintf("%s until %s could not be recorded", console.Count(item.Gap.Missed, "change", "changes"),
				console.ExactTime(item.Gap.Until)))
	case item.Decision != nil:
		d := item.Decision
		what := strings.TrimSuffix(d.Text+": "+d.Detail, ": ")
		return row(d.At, cmp.Or(strings.Join(d.By, ", "), notRecorded), cmp.Or(decisionWords[d.Kind], "done"), what)
	case item.Outside != nil && item.Outside.LateCall:
		return row(item.Outside.Found, "the service", item.Outside.Outcome, item.Outside.Detail)
	case item.Outside != nil:
		return row(item.Outside.Found, cmp.Or(item.Outside.User, notRecorded), item.Outside.Outcome, console.PlainTimes(item.Outside.Detail))
	case item.Op != nil:
		o := item.Op
		what := orderText(o)
		if len(o.Values) > 0 {
			what += " (" + strings.Join(o.Values, "; ") + ")"
		}
		if o.StandingOrder != "" {
			what += ", " + request.UnderOrderOf(o.Signers)
		} else if len(o.Signers) > 0 {
			what += ", approved by " + strings.Join(o.Signers, ", ")
		}
		if o.Outcome == "withdrawn" && o.Detail != "" {
			what += ": " + detailText(o)
		}

		outcome := o.Outcome
		if o.Status != nil && !o.Status.HasBegun() {
			outcome = o.Status.Word()
		}
		who := ops.ShownRequester(o.Origin, o.RequestedBy, o.AskedBy, o.Reason)
		if o.State == "voided" {
			who = cmp.Or(o.EndedBy, "the service")
		}
		return row(cmp.Or(o.Retried, o.Began), who, outcome+apiclient.DoubtText(o.Status), what)
	}

	c := item.Change
	if c.Count > 0 {
		return row(c.At, "", c.Outcome, c.Reason)
	}

	who := c.User
	if c.Token != "" {
		who += "!" + c.Token
	}
	outcome := c.Outcome
	if c.Outcome == "failed" {
		outcome = fmt.Sprintf("failed (%d)", c.Status)
	}

	call := change.Call{Method: c.Method, Path: c.Path}
	for _, p := range c.Params {
		call.Params = append(call.Params, change.Param(p))
	}
	what := call.String()
	if c.Reason != "" {
		what += ": " + c.Reason
	}
	return row(c.At, cmp.Or(c.Client, who, "unknown user")+" from "+change.Origin(c.Address, c.ForwardedFor), outcome, what)
}
