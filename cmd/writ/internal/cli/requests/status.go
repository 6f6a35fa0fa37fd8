package requests

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/notice"
)

// A status is the output of writ status.
type status struct {
	OK       bool     `json:"ok"` // there is no problem
	Problems []string `json:"problems"`
	// Partial means that the caller may only see their own requests, and not every problem.
	Partial bool   `json:"partial,omitempty"`
	Person  string `json:"person,omitempty"` // empty if the service doesn't know the caller's
	Page    string `json:"page,omitempty"`
	Running int    `json:"running"` // operations
	// Rehearse is the host's new release, until writ rehearse has passed on it.
	Rehearse string `json:"rehearse,omitempty"`

	ToApprove []requests.OpRequest     `json:"to_approve"`
	ForOthers int                      `json:"for_others"` // requests that only others can approve
	Bin       []requests.RecycledGuest `json:"bin"`
}

func newStatusCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	cmd := &cobra.Command{
		Use: "status", Short: "Show whether all is well, what needs you, and the recycle bin",
		Long: `Shows on one screen whether all is well, which requests wait for your approval, and what is in the
recycle bin. writ doctor checks the installation more closely.

Exit codes:
  0  all is well, although requests may wait
  1  something needs attention, or the service could not be asked`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := f.Open()
			if err != nil {
				return err
			}
			s, err := readStatus(cmd.Context(), c)
			if err != nil {
				return err
			}
			if err := a.Show(s, func(w io.Writer) { s.text(console.SafeWriter{W: w}) }); err != nil || s.OK {
				return err
			}
			return console.ExitWith(console.ExitFailed)
		},
	}
	f.Register(cmd)
	return cmd
}

// readStatus shows as much as it can: people need it most when parts of the service fail.
func readStatus(ctx context.Context, c *apiclient.Client) (*status, error) {
	session, err := c.Session(ctx)
	if err != nil {
		return nil, err
	}
	s := &status{Person: session.Person, Page: session.URL, Problems: []string{}, ToApprove: []requests.OpRequest{}, Bin: []requests.RecycledGuest{}}
	if s.Person == "" && (session.By == route.ByToken || session.By == route.ByCertificate) {
		s.Person = session.Name
	}
	ready, err := c.Readiness(ctx)
	s.unread("the service's health", err)
	queue, err := c.Recovery(ctx)
	s.unread("running operations", err)
	s.addHealth(ready, queue)
	s.addOps(queue)
	open, err := c.OpenRequests(ctx)
	s.unread("requests", err)
	s.addRequests(open)
	list, err := c.Bin(ctx)
	s.unread("the recycle bin", err)
	s.addBin(list.Guests)
	var standing requests.StandingList
	s.unread("standing orders", c.Get(ctx, "/v1/standing", &standing))
	s.addFreeze(standing.Freeze)
	var host httpapi.HostRelease
	if c.Get(ctx, "/v1/release", &host) == nil && host.RehearsalDue { // older services lack the route
		s.Rehearse = host.Release
	}
	s.OK = len(s.Problems) == 0
	return s, ctx.Err()
}

func (s *status) problem(format string, args ...any) {
	s.Problems = append(s.Problems, console.OneLine(notice.Plain(fmt.Sprintf(format, args...))))
}

func (s *status) unread(what string, err error) {
	if p, ok := errors.AsType[*route.Problem](err); ok && p.Reason == route.ScopeMissing {
		s.Partial = true
	} else if err != nil {
		s.problem("Can't read %s: %v", what, err)
	}
}

func (s *status) addHealth(ready httpapi.Readiness, queue ops.Recovery) {
	if queue.Halted != "" {
		s.problem("No operation starts: %s. See writ recovery ls", queue.Halted)
		delete(ready.Checks, "launching")
	}
	failing := slices.DeleteFunc(slices.Sorted(maps.Keys(ready.Checks)), func(name string) bool { return ready.Checks[name] == "ok" })
	switch {
	case slices.Contains(failing, "host"):
		s.problem("The service can't reach Proxmox VE. Run writ doctor on its machine")
	case len(failing) > 0:
		s.problem("The service isn't ready (%s). Run writ doctor on its machine", strings.Join(failing, ", "))
	}
}

func (s *status) addOps(queue ops.Recovery) {
	for _, o := range queue.Ops {
		if o.Indeterminate || o.Corrupt != "" {
			s.problem("The outcome of %s of %s is unknown. See writ recovery show %.8s", o.Class, shortTarget(o.Target, o.Name), o.Nonce)
		} else {
			s.Running++
		}
	}
	for _, g := range queue.Fenced {
		if g.LeftToPeople {
			s.problem("%s stays protected after a lost request. See writ recovery ls", shortTarget(g.Target, g.Name))
		}
	}
	if n := len(queue.Outside); n > 0 {
		s.problem("%s destroyed without approval in the last week. See writ changes", console.Count(n, "thing was", "things were"))
	}
}

func (s *status) addFreeze(f requests.StandingFreeze) {
	if f.Frozen {
		s.problem("%s has frozen standing orders and the recycle bin. See writ unfreeze --help", f.By)
	}
}

func (s *status) addRequests(open []requests.OpRequest) {
	for _, r := range open {
		switch {
		case r.Missing == "" || r.Wait != nil && bin.State(r.Wait.State) == bin.StateStranded: // no approval helps
		case s.Person == "" || slices.Contains(r.MaySign, s.Person):
			s.ToApprove = append(s.ToApprove, r)
		default:
			s.ForOthers++
		}
	}
	slices.SortStableFunc(s.ToApprove, func(a, b requests.OpRequest) int { return a.ExpiresAt.Compare(b.ExpiresAt) })
}

func (s *status) addBin(guests []requests.RecycledGuest) {
	s.Bin = append(s.Bin, guests...)
	for i := range guests {
		if g := &guests[i]; bin.State(g.Wait.State) == bin.StateStranded {
			s.problem("%s is stuck in the recycle bin: keep it, or request it again", shortTarget(g.Target, g.Name))
		}
	}
}

// With these limits, the status fits 24 lines of 80 columns.
const (
	statusProblems = 2
	statusRows     = 4
)

func (s *status) text(w io.Writer) {
	switch {
	case !s.OK:
		fmt.Fprintf(w, "%s attention:\n", console.Count(len(s.Problems), "thing needs", "things need"))
	case s.Partial:
		fmt.Fprintln(w, "The service is ready. Your token only shows your own requests.")
	case s.Running > 0:
		fmt.Fprintf(w, "All is well. %s running.\n", console.Count(s.Running, "operation is", "operations are"))
	default:
		fmt.Fprintln(w, "All is well.")
	}
	for _, text := range s.Problems[:min(len(s.Problems), statusProblems)] {
		console.Paragraph(w, "  "+text)
	}
	printRest(w, len(s.Problems)-statusProblems, "writ status --json")
	if s.Rehearse != "" {
		fmt.Fprintf(w, "Proxmox VE is now at %s. To check that writ works with it: sudo writ rehearse\n", s.Rehearse)
	}
	s.requestsText(w)
	s.binText(w)
	if s.Page != "" {
		fmt.Fprintf(w, "\nThe page: %s\n", s.Page)
	}
}

func (s *status) requestsText(w io.Writer) {
	whose := "your approval"
	if s.Person == "" {
		whose = "approval"
	}
	if len(s.ToApprove) == 0 {
		fmt.Fprintf(w, "\nNo request waits for %s.\n", whose)
	} else {
		fmt.Fprintf(w, "\n%s for %s (writ approve ID):\n", console.Count(len(s.ToApprove), "request waits", "requests wait"), whose)
	}
	for _, r := range s.ToApprove[:min(len(s.ToApprove), statusRows)] {
		what := cmp.Or(console.OneLine(r.Title), r.Class+" of "+shortTarget(r.Target, r.Name))
		printRow(w, fmt.Sprintf("%.8s  %s, by %s", r.Nonce, what, r.RequestedBy))
	}
	printRest(w, len(s.ToApprove)-statusRows, "writ requests")
	if s.ForOthers > 0 {
		fmt.Fprintf(w, "%s for others.\n", console.Count(s.ForOthers, "request waits", "requests wait"))
	}
}

func (s *status) binText(w io.Writer) {
	if len(s.Bin) == 0 {
		fmt.Fprint(w, "\nThe recycle bin is empty.\n")
		return
	}
	fmt.Fprintf(w, "\n%s in the recycle bin (writ keep GUEST):\n", console.Count(len(s.Bin), "guest is", "guests are"))
	explained := false
	for i := range s.Bin[:min(len(s.Bin), statusRows)] {
		g := &s.Bin[i]
		var fate string
		switch bin.State(g.Wait.State) { //nolint:exhaustive // the others have a day
		case bin.StateLeaving:
			fate = "is kept"
		case bin.StateStranded:
			fate = "is stuck"
		default:
			fate = "is destroyed " + destroyed(g, "")
		}
		if bin.State(g.Wait.State) == bin.StateDue && g.Why != "" {
			fate = "is overdue: " + notice.Plain(g.Why)
			if !explained { // the others are cut off, so that the status fits the screen
				explained = true
				console.Paragraph(w, "  "+shortTarget(g.Target, g.Name)+" "+console.OneLine(fate))
				continue
			}
		}
		printRow(w, shortTarget(g.Target, g.Name)+" "+fate)
	}
	printRest(w, len(s.Bin)-statusRows, "writ bin")
}

// printRow cuts off what doesn't fit a line. The lists have all of it.
func printRow(w io.Writer, text string) {
	const width = 78
	if runes := []rune(text); len(runes) > width {
		text = string(runes[:width-1]) + "…"
	}
	fmt.Fprintf(w, "  %s\n", console.OneLine(text))
}

func printRest(w io.Writer, rest int, command string) {
	if rest > 0 {
		fmt.Fprintf(w, "  and %d more: %s\n", rest, command)
	}
}

// shortTarget names a guest as people do, such as web-1 (100).
func shortTarget(t ops.Target, name string) string {
	if t.Guest == nil || name == "" {
		return apiclient.TargetText(t, name)
	}
	return fmt.Sprintf("%s (%d)", name, t.Guest.VMID)
}
