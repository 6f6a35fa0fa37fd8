package ops

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

func newRecoveryShowCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use:   "show ID|GUEST",
		Short: "Show why an op is in flight, and what to do",
		Long: `Shows why an operation is in flight, whether it ends without people, the next step, and which
answers can settle it. The evidence comes last. Give the eight digits that lists show, or the guest.`,
		Args: console.OneArg("the id that lists show, or the guest"),
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, args []string) error {
			it, err := c.FindInFlight(ctx, args[0])
			if err != nil {
				if fenced, found := c.FindFenced(ctx, args[0]); found {
					return a.Show(fenced, func(w io.Writer) { fencedText(w, fenced) })
				}
				return err
			}

			settlers := ""
			if it.Advice != nil && len(it.Advice.Possible()) > 0 {
				settlers = "unknown, because the policy can't be read"
				if policy, err := c.Policy(ctx); err == nil {
					settlers = settlersText(policy)
				}
			}
			return a.Show(it, func(w io.Writer) { recoveryItemText(w, it, settlers, a.Now()) })
		}),
	}
	asof.Register(a.Console, cmd, &f, asof.Recovery)
	return cmd
}

func recoveryItemText(w io.Writer, it ops.RecoveryItem, settlers string, now time.Time) {
	w = console.SafeWriter{W: w}
	adviceText(w, it)
	if settlers != "" {
		console.Paragraph(w, "Who may settle: "+settlers+".")
	}
	fmt.Fprintln(w)

	t := console.NewTable(w)
	row := func(name, value string) {
		if value != "" {
			fmt.Fprintf(t, "%s\t%s\n", name, console.OneLine(console.PlainTimes(value)))
		}
	}

	row("id", op.Nonce(it.Nonce).Short())
	row("what", it.Class)
	row("target", apiclient.TargetText(it.Target, it.Name))
	row("op", apiclient.AttemptText(w, it.OpID, it.Attempt))
	row("state", fmt.Sprintf("%s since %s (%s)", recoveryState(it), console.ExactTime(it.Since), now.Sub(it.Since).Round(time.Second)))
	if it.Revision != nil {
		row("revision", fmt.Sprint(*it.Revision))
	}
	row("upid", it.UPID)
	if it.NextCheck.After(now) {
		row("next check", "in "+it.NextCheck.Sub(now).Round(time.Second).String())
	}
	row("CORRUPT", it.Corrupt)

	label := "known"
	for fact := range strings.SplitSeq(console.Plain(it.Detail), "; ") { // only to shorten the lines
		row(label, fact)
		label = ""
	}
	_ = t.Flush()
}

// fencedText explains an op of which only the fence is left.
func fencedText(w io.Writer, g ops.FencedGuest) {
	outlook := "This ends by itself. You don't need to do anything."
	if g.LeftToPeople {
		outlook = "This needs a person: writ won't remove the protection."
	}

	for _, line := range []string{
		fmt.Sprintf("Op %s: %s of %s", op.Nonce(g.Nonce).Short(), g.Class, apiclient.TargetText(g.Target, g.Name)),
		fmt.Sprintf("Why: attempt %d has ended without an effect, and its guest is still protected against a late call.", g.Attempt),
		outlook,
		"The protection: " + console.Plain(g.Detail),
	} {
		console.Paragraph(console.SafeWriter{W: w}, console.OneLine(line))
	}
}

// adviceText prints the service's advice, and the answers that people have signed so far.
func adviceText(w io.Writer, it ops.RecoveryItem) {
	lines := []string{fmt.Sprintf("Op %s: %s", op.Nonce(it.Nonce).Short(), whatText(it))}
	if it.Advice != nil {
		lines = append(lines, it.Advice.Lines()...)
	} else { // an earlier state of the ledger may have none
		lines = append(lines, "Waiting for "+console.Plain(it.WaitsFor)+". Look at:")
		for _, look := range it.Look {
			lines = append(lines, "  - "+console.Plain(look))
		}
	}

	for _, r := range it.Resolutions {
		if doc, readable := documentOf(r); readable {
			lines = append(lines, fmt.Sprintf("Signed as %q by %s (%d of %d): “%s”",
				doc.Effect, strings.Join(r.SignedBy, " and "), len(r.SignedBy), r.Needed, doc.Reason))
		}
	}

	for _, line := range lines {
		console.Paragraph(w, console.OneLine(line))
	}
}

// warnOfAnswer prints what speaks against an answer, if anything.
func warnOfAnswer(w io.Writer, advice *job.Advice, answer op.Effect) {
	warning := advice.WhyRefused(answer)
	if sign := advice.Option(answer).Warning; sign != "" {
		warning = fmt.Sprintf("%q may be wrong, because %s", answer, sign)
	}

	if warning != "" {
		fmt.Fprintln(w)
		console.Paragraph(w, console.OneLine("WARNING: "+warning+"."))
	}
}

// settlersText names the people who may settle ops.
func settlersText(policy httpapi.PolicySummary) string {
	var groups []string
	for _, role := range policy.Roles {
		who := strings.Join(role.Holders, " or ")
		if role.Quorum > 1 {
			who = fmt.Sprintf("%d of %s", role.Quorum, strings.Join(role.Holders, ", "))
		}
		if role.Resolves && len(role.Holders) > 0 {
			groups = append(groups, who+" (role "+role.Name+")")
		}
	}

	if len(groups) == 0 {
		return "no one, until a role in the policy has resolve: true"
	}
	return strings.Join(groups, "; or ")
}
