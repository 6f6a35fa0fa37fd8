package approvals

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/asof"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/request"
)

// A status is the output of writ status.
type status struct {
	OK        bool     `json:"ok"` // there is no problem
	Problems  []string `json:"problems"`
	Simulated bool     `json:"simulated,omitempty"`
	// Partial means that the caller may only see their own requests, and not every problem.
	Partial bool   `json:"partial,omitempty"`
	Person  string `json:"person,omitempty"` // empty if the service doesn't know the caller's
	Page    string `json:"page,omitempty"`
	Running int    `json:"running"` // operations

	ToApprove []requests.OpRequest     `json:"to_approve"`
	ForOthers int                      `json:"for_others"` // requests that only others can approve
	Bin       []requests.RecycledGuest `json:"bin"`
	Coming    *requests.ComingRemovals `json:"coming,omitempty"`

	// Attention is the service's list. Problems has its entries as sentences, except for suggestions.
	Attention []httpapi.AttentionEntry `json:"attention"`
	// Unknown names the members whose lists couldn't be read. Their values mean nothing.
	Unknown []string `json:"unknown,omitempty"`

	lacksUndo bool // the policy was read, and none of its rules has undo
}

func newStatusCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var wait string
	cmd := &cobra.Command{
		Use: "status [ID|GUEST|FILE]", Short: "Show whether all is well, what needs you, and the recycle bin",
		Long: `Shows on one screen whether all is well, which requests wait for your approval, and what is in the
recycle bin. writ doctor checks the installation more closely.

With an id or a writ file, it shows the status of that order, and can wait for its next change or its end.
A guest's name or number stands for its open request, or else for its newest order.

Exit codes:
  0  all is well: a Remove would work, and notices arrive. Requests may wait
  1  something needs attention, or the service could not be asked

Exit codes with an id:
  0  it has succeeded
  1  the service could not be asked, or doesn't know the order
  3  it is waiting or running
  5  it has ended without running, or is stranded, or the file's nonce belongs
     to another document
  7  it has failed`,
		Args: func(cmd *cobra.Command, args []string) error { return checkOrderArgs(cmd, args, wait) },
		RunE: f.WithClient(func(ctx context.Context, c *apiclient.Client, args []string) error {
			if len(args) == 1 {
				return a.showOrder(ctx, c, args[0], wait)
			}

			s, err := readStatus(ctx, c)
			if err != nil {
				return err
			}
			return a.ShowCheck(s, s.OK, func(w io.Writer) { s.text(console.SafeWriter{W: w}) })
		}),
	}

	asof.Register(a.Console, cmd, &f, asof.Ops+", and "+asof.Guests)
	cmd.Flags().StringVar(&wait, "wait", "", "with an id: wait for the next change, or for the end (change, end)")
	console.Complete(cmd, "wait", []string{untilChange, untilEnd})
	return cmd
}

// The lists of a status that can be unknown, by their members.
const (
	listRunning  = "running"
	listRequests = "to_approve"
	listBin      = "bin"
)

// readStatus shows as much as it can: people need it most when parts of the service fail.
func readStatus(ctx context.Context, c *apiclient.Client) (*status, error) {
	var (
		session httpapi.Session
		queue   ops.Recovery
		open    []requests.OpRequest
		list    requests.RecycledList
		policy  *gate.Policy // nil if it can't be read
		reads   sync.WaitGroup

		sessionErr, queueErr, openErr, listErr error
	)
	ofLedger, giveUp := context.WithCancel(ctx)
	defer giveUp()
	reads.Go(func() { session, sessionErr = c.Session(ctx) })
	reads.Go(func() { queue, queueErr = c.Recovery(ofLedger) })
	reads.Go(func() { open, openErr = c.OpenRequests(ofLedger) })
	reads.Go(func() { list, listErr = c.Bin(ofLedger) })
	reads.Go(func() { policy, _ = c.WholePolicy(ofLedger) }) // it only shortens the text
	said, saidErr := c.API().Status(ctx)
	s := &status{Problems: []string{}, ToApprove: []requests.OpRequest{}, Bin: []requests.RecycledGuest{}}
	s.addAttention(said, saidErr)
	ledgerDown := s.has(attention.Ledger)
	if ledgerDown {
		giveUp()
	}
	reads.Wait()
	if sessionErr != nil {
		return nil, sessionErr
	}
	s.Person, s.Page = session.Person, session.URL
	if s.Person == "" && (session.By == route.ByToken || session.By == route.ByCertificate) {
		s.Person = session.Name
	}
	if ledgerDown { // a list that did answer came from a view, which can't follow the ledger
		s.Unknown = []string{listRunning, listRequests, listBin}
		return s, ctx.Err()
	}
	s.unread(listRunning, "running operations", queueErr)
	s.countRunning(queue)
	s.unread(listRequests, "requests", openErr)
	s.addRequests(open)
	s.unread(listBin, "the recycle bin", listErr)
	s.Bin = append(s.Bin, list.Guests...)
	s.Coming = list.Coming
	s.lacksUndo = policy != nil && !policy.Document().HasUndo()
	if list.Unreadable > 0 && len(list.Guests) == 0 { // the service's list says why
		s.Unknown = append(s.Unknown, listBin)
	}
	s.OK = len(s.Problems) == 0
	return s, ctx.Err()
}

func (s *status) problem(format string, args ...any) {
	s.Problems = append(s.Problems, console.OneLine(console.Plain(fmt.Sprintf(format, args...))))
}

func (s *status) addAttention(said httpapi.ServiceStatus, err error) {
	s.Attention, s.Partial = append([]httpapi.AttentionEntry{}, said.Attention...), said.Partial
	s.Simulated = said.Simulated
	if apiclient.IsTooOld(err) {
		s.problem("The service is older than this program, so its problems are unknown. Upgrade and restart it")
	} else if err != nil {
		s.problem("Can't read what needs attention: %v", err)
	}
	for _, e := range said.Attention {
		if attention.Level(e.Level) != attention.Suggestion {
			s.problem("%s. %s", e.Text, e.Remedy)
		}
	}
}

func (s *status) has(kind attention.Kind) bool {
	return slices.ContainsFunc(s.Attention, func(e httpapi.AttentionEntry) bool { return attention.Kind(e.Kind) == kind })
}

// unread marks a list as unknown if reading it has failed.
func (s *status) unread(list, what string, err error) {
	if err == nil {
		return
	}
	s.Unknown = append(s.Unknown, list)
	if p, ok := errors.AsType[*route.Problem](err); ok && p.Reason == route.ScopeMissing {
		s.Partial = true
	} else {
		s.problem("Can't read %s: %v", what, err)
	}
}

func (s *status) countRunning(queue ops.Recovery) {
	for _, o := range queue.Ops {
		if !o.NeedsAttention() {
			s.Running++
		}
	}
}

func (s *status) addRequests(open []requests.OpRequest) {
	for _, r := range open {
		switch {
		case !r.OrderStatus().LacksApprovals(), r.OrderStatus().Blocked:
		case s.Person == "" || slices.Contains(r.MaySign, s.Person):
			s.ToApprove = append(s.ToApprove, r)
		default:
			s.ForOthers++
		}
	}
	slices.SortStableFunc(s.ToApprove, func(a, b requests.OpRequest) int { return a.ExpiresAt.Compare(b.ExpiresAt) })
}

// With these limits, the status fits 24 lines of 80 columns.
const (
	statusProblems = 2
	statusRows     = 4
)

func (s *status) text(w io.Writer) {
	if s.Simulated {
		fmt.Fprintln(w, "This cluster is simulated.")
	}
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

	freeRows := 2*statusRows - min(len(s.ToApprove), statusRows) - min(len(s.Bin), statusRows)
	shown := min(len(s.Problems), statusProblems+freeRows/2)
	for _, text := range s.Problems[:shown] {
		console.Paragraph(w, "  "+text)
	}
	printRest(w, len(s.Problems)-shown, "writ status --json")

	for _, e := range s.Attention {
		if attention.Level(e.Level) == attention.Suggestion {
			console.Paragraph(w, console.OneLine(e.Text+". "+e.Remedy))
		}
	}

	s.requestsText(w)
	s.binText(w)
	comingText(w, s.Coming)
	if s.Page != "" {
		fmt.Fprintf(w, "\nThe page: %s\n", s.Page)
	}
}

func (s *status) requestsText(w io.Writer) {
	if slices.Contains(s.Unknown, listRequests) {
		fmt.Fprint(w, "\nWhich requests wait is unknown.\n")
		return
	}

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
		if r.NoUndo {
			what = request.NoBinLabel + ": " + what
		}
		printRow(w, fmt.Sprintf("%.8s  %s, by %s", r.Nonce, what, ops.ShownRequester(r.Origin, r.RequestedBy, r.AskedBy, r.Reason)))
	}
	printRest(w, len(s.ToApprove)-statusRows, "writ requests")

	if s.ForOthers > 0 {
		fmt.Fprintf(w, "%s for others.\n", console.Count(s.ForOthers, "request waits", "requests wait"))
	}
}

func (s *status) binText(w io.Writer) {
	if slices.Contains(s.Unknown, listBin) {
		fmt.Fprint(w, "\nWhat is in the recycle bin is unknown.\n")
		return
	}
	if len(s.Bin) == 0 && s.lacksUndo && !s.Partial {
		return // the site doesn't use the recycle bin
	}
	if len(s.Bin) == 0 {
		fmt.Fprintf(w, "\n%s\n", emptyBinText(s.Partial))
		return
	}
	fmt.Fprintf(w, "\n%s in the recycle bin (writ keep GUEST):\n", console.Count(len(s.Bin), "guest is", "guests are"))
	for i := range s.Bin[:min(len(s.Bin), statusRows)] {
		g := &s.Bin[i]
		printRow(w, shortTarget(g.Target, g.Name)+" "+fateText(g))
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
