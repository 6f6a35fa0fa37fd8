package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

type whyFlags struct {
	auditFlags

	verify bool
}

func newAuditWhyCmd(a *app) *cobra.Command {
	var f whyFlags
	cmd := &cobra.Command{
		Use:   "why ID|GUEST|VOLUME",
		Short: "Explain one operation, or what became of a guest",
		Long: `Explains one operation from its record: who signed it and when, what the gate knew and which policy
it applied, what was sent to the host, how the host answered, how it ended and with which
evidence; and whether all of this still holds. It also explains refusals of writs that never ran.

Give the order's id as lists show it. With a guest's whole name or VMID, the answer begins with what
became of that guest, inside writ or outside, and then tells its story. Guests that had the same
name or number have one story each. A running service tells the ten newest stories, and only the
newest guest's operations are checked. --verify, --export and --store check the whole ledger.
The newest 20 refused writs that named the VMID follow the stories.

With the name of a backup or disk, with or without its storage, the answer has the newest operation on
it, and the story of the guest that it is named after.

The exit code is 10 if something is wrong. With --json, it is 2 if a guest has several operations:
the member candidates then lists them.`,
		Args: console.OneArg("the id that lists show, a guest's name or VMID, or the name of a backup or disk"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.auditWhy(cmd, &f, audit.BareGuest(args[0])) },
	}
	f.register(cmd)
	cmd.Flags().BoolVar(&f.verify, "verify", false, "for a guest: check the service's whole ledger, and tell every story")
	return cmd
}

// A whyAnswer has the story of one order, those of guests, or both.
type whyAnswer struct {
	Order      *audit.Story        `json:",embed"`
	Guests     []*audit.GuestStory `json:"guests,omitempty"`
	Candidates []audit.Candidate   `json:"candidates,omitempty"` // unless Order is the only one
	Warning    string              `json:"warning,omitempty"`
	Note       string              `json:"note,omitempty"` // what wasn't checked or told
	Count      int                 `json:"count,omitzero"` // of the guests that match, unless the whole ledger was read

	RefusedWrits audit.RefusedWrits `json:"refused_writs,omitzero"`

	isOfVolume bool
	guest      string   // the VMID in the name of that volume
	damaged    bool     // a finding concerns the guests
	elsewhere  string   // whose changes are missing
	nameless   []string // see [audit.GuestRecord.NamelessDestroys]
}

func (a *app) auditWhy(cmd *cobra.Command, f *whyFlags, given string) error {
	s, err := a.findStory(cmd, f, given)
	if err == nil {
		err = a.showWhy(s, given)
	}
	switch {
	case err != nil:
		return err
	case s.damaged || (s.Order != nil && len(s.Order.Findings) > 0):
		return console.ExitWith(console.ExitUnsound)
	case a.JSON && len(s.Candidates) > 0: // programs rely on the code to tell the two forms of the answer apart
		return console.Usagef("for one operation, run the command again with an id from candidates, in place of %q", given)
	}
	return nil
}

func (a *app) showWhy(s whyAnswer, given string) error {
	if a.JSON {
		data, err := op.Marshal(s)
		if err == nil {
			_, err = a.Out.Write(append(data, '\n'))
		}
		return err
	}

	w := console.SafeWriter{W: a.Out}
	if warning := s.leadingWarning(); warning != "" { // first, because the story may name a forged approver
		console.PrintWarnings(w, []string{warning})
		fmt.Fprintln(w)
	}
	if len(s.Guests) > 0 {
		if err := audit.WriteNewestStories(w, cmp.Or(s.guest, given), s.Guests, s.Count); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}

	refusedWritsText(w, s.RefusedWrits)
	if s.Note != "" {
		console.Paragraph(w, s.Note)
		fmt.Fprintln(w)
	}

	if s.Order != nil {
		return s.Order.WriteText(w)
	}
	if len(s.Candidates) > 0 {
		fmt.Fprintln(w, "For an order's signatures and evidence, run this command with its id.")
	}
	return nil
}

// leadingWarning returns why people can't rely on the answer; empty if they can.
func (s whyAnswer) leadingWarning() string {
	if s.Warning == "" && s.Order != nil && slices.ContainsFunc(s.Order.Findings, audit.Finding.CastsDoubt) {
		return "the record is NOT SOUND, so this story may be wrong or incomplete. The findings follow it"
	}
	return s.Warning
}

// search reads the ledger once, with one of the audit's functions.
func search[T any](
	a *app, cmd *cobra.Command, f *whyFlags, find func(context.Context, audit.Reader, string) (T, error), given string,
) (found T, err error) {
	src, err := f.open(cmd.Context(), a, cmd)
	if err != nil {
		return found, err
	}
	found, err = find(cmd.Context(), src.source, given)
	return found, errors.Join(err, src.close())
}

// maxSearched is far longer than any id or name. It spares a search that takes minutes on an old ledger.
const maxSearched = 1000

// findStory tries a word as an id first, and then as a guest: a name or VMID can look like an id.
func (a *app) findStory(cmd *cobra.Command, f *whyFlags, given string) (s whyAnswer, err error) {
	unknown := fmt.Errorf("%q is not a nonce or a prefix of one with at least %d digits, "+
		"and nothing on record is about a guest with that whole name or VMID", given, audit.MinPrefix)
	if strings.TrimSpace(given) == "" || len(given) > maxSearched {
		return s, unknown
	}

	if apiclient.IsID(given) {
		if s.Order, err = a.whyOrder(cmd, f, given); !errors.Is(err, audit.ErrNotOnRecord) || !f.canReadTwice() {
			return s, err
		}
		unknown = err
	}

	switch s, err = a.whyGuestOrVolume(cmd, f, given); {
	case err != nil, s.isOfVolume:
		return s, err
	case len(s.Guests) == 0 && len(s.RefusedWrits.Newest) > 0:
		s.Note = strings.TrimSpace("No guest with this VMID has a story on record. " + s.Note)
	case len(s.Guests) == 0:
		return s, s.withHints(unknown)
	case len(s.Candidates) == 1 && f.canReadTwice():
		if s.Order == nil {
			only := s.Candidates[0]
			s.Order, err = search(a, cmd, f, audit.Why, cmp.Or(string(only.Nonce), only.NonceShort))
		}
		s.Candidates = nil
	}

	if s.Order != nil {
		s.Order.AddFate(s.Guests)
	}
	return s, err
}

// withHints adds to the error for an unknown name why such a guest may still have existed.
func (s whyAnswer) withHints(unknown error) error {
	if s.Warning != "" {
		unknown = fmt.Errorf("%w; but %s", unknown, s.Warning)
	}
	for _, gap := range []string{s.RefusedWrits.Incomplete, s.elsewhere} {
		if gap != "" {
			unknown = fmt.Errorf("%w. %s", unknown, strings.TrimSuffix(gap, "."))
		}
	}
	if len(s.nameless) == 0 {
		return unknown
	}
	return fmt.Errorf("%w.\nIt may be one of the destroys that are on record without a name. These are the newest:\n  %s",
		unknown, strings.Join(s.nameless, "\n  "))
}

func (a *app) whyOrder(cmd *cobra.Command, f *whyFlags, given string) (*audit.Story, error) {
	nonce, err := f.nonceOf(a, cmd, apiclient.BareID(given))
	if err != nil {
		return nil, err
	}
	s, err := search(a, cmd, f, audit.Why, nonce)
	if err != nil || s.WaitingGuest() == "" || !f.canReadTwice() {
		return s, err
	}
	return search(a, cmd, f, func(ctx context.Context, src audit.Reader, vmid string) (*audit.Story, error) {
		record := audit.NewGuestRecord(vmid)
		_ = record.Read(ctx, src) // the order's story names the damage that concerns it
		s.AddFate(record.Stories())
		return s, nil
	}, s.WaitingGuest())
}

// errNeedsAudit means that only a whole audit can answer.
var errNeedsAudit = errors.New("the whole ledger must be checked")

// whyFromView takes the stories from the service, and checks the ops of the newest one. It leaves any finding to a whole audit,
// because an excerpt may only lack the event that explains it.
func whyFromView(cmd *cobra.Command, f *whyFlags, guest string) (s whyAnswer, err error) {
	c, err := f.service.Open()
	if err = cmp.Or(console.NotEmpty(cmd, "url"), err); err != nil {
		return s, errNeedsAudit // the audit gives the usual advice
	}

	var told ops.GuestEvidence
	ctx := cmd.Context()
	err = c.Get(ctx, "/v1/audit/guest?guest="+url.QueryEscape(guest), &told)
	p, isProblem := errors.AsType[*route.Problem](err)
	switch {
	case isProblem && p.Status == http.StatusUnprocessableEntity: // no guest has such a name
		return s, nil
	case isProblem && p.Status == http.StatusServiceUnavailable:
		return s, fmt.Errorf("%w. With --verify, the command reads the ledger itself", err)
	case err != nil: // such as on a damaged ledger
		return s, errNeedsAudit
	case len(told.Guests) == 0 && len(told.RefusedWrits.Newest) > 0:
		return whyAnswer{Note: "Only a whole audit proves that: add --verify.", RefusedWrits: told.RefusedWrits}, nil
	case len(told.Guests) == 0:
		return whyAnswer{Warning: "only a whole audit proves that: add --verify", nameless: told.Nameless, RefusedWrits: told.RefusedWrits}, nil
	}

	excerpt, err := audit.ReadExcerpt(ctx, strings.NewReader(told.Excerpt))
	if err != nil {
		return s, err
	}
	report, err := audit.Verify(ctx, excerpt, audit.Options{})
	if err != nil || !report.Sound {
		return s, cmp.Or(err, errNeedsAudit)
	}

	s = whyAnswer{Candidates: told.Candidates, Count: told.Count, RefusedWrits: told.RefusedWrits}
	for i := range told.Guests {
		s.Guests = append(s.Guests, &told.Guests[i])
	}

	s.Note = fmt.Sprintf("This answer comes from the service. The command only checked its newest part: %s and %s. ",
		console.Count(int(report.Counts.Requests), "request", "requests"), console.Count(int(report.Counts.Ops.Total), "op", "ops"))
	if report.Counts.Requests == 0 && report.Counts.Ops.Total == 0 {
		s.Note = "This answer comes from the service, and the command has checked none of its requests or ops. "
	}
	if told.Partial {
		s.Note += "Older guests, entries or changes may be left out. "
	}
	s.Note += "Only a whole audit proves that nothing is missing: add --verify."

	s.explainOnlyOrder(ctx, excerpt)
	return s, nil
}

// explainOnlyOrder sets Order if the guests have one order, and an excerpt proves it. Otherwise findStory reads the ledger for it.
func (s *whyAnswer) explainOnlyOrder(ctx context.Context, excerpt audit.Reader) {
	if len(s.Candidates) != 1 || excerpt == nil {
		return
	}

	order, err := audit.Why(ctx, excerpt, s.Candidates[0].NonceShort)
	if err == nil && len(order.Findings) == 0 && !order.MayHaveRun { // that depends on a seal, which the excerpt lacks
		s.Order = order
	}
}

// whyGuest verifies the whole ledger, unless the service's view can answer. Any altered event may once have been about the guest.
func (a *app) whyGuest(cmd *cobra.Command, f *whyFlags, guest string) (s whyAnswer, err error) {
	if !f.verify && !cmd.Flags().Changed("store") && !cmd.Flags().Changed("export") {
		if s, err = whyFromView(cmd, f, guest); !errors.Is(err, errNeedsAudit) {
			return s, err
		}
	}

	src, err := f.open(cmd.Context(), a, cmd)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, src.close()) }()
	if f.store != "" { // the usual remark about the folder would come before the answer
		src.changes = changefiles.At(filepath.Clean(f.store) + changesSuffix).Copy
	}

	record, m := audit.NewGuestSearch(guest), a.NewProgressMeter("checked")
	defer m.End()
	refusals := refusalSearch{byVMID: make(map[int]audit.RefusedWrits)}
	var gateways instances.Gateways
	report, err := audit.Verify(cmd.Context(), src.source, audit.Options{
		Observe: func(e audit.Observed) {
			gateways.Observe(e.Event)
			record.Observe(e)
			refusals.observe(e)
		},
		Progress: func(p audit.Progress) { m.Show(console.Progress(p)) },
	})
	if err != nil {
		return s, err
	}

	if err := record.AddChanges(cmd.Context(), src.changes); err != nil {
		s.Warning, s.damaged = "changes at the gateway may be missing: "+err.Error(), errors.Is(err, audit.ErrChangesAltered)
	}
	s.elsewhere = changesElsewhere(cmd.Context(), &gateways, src.changes)
	s.Note = s.elsewhere
	s.Guests, s.nameless = record.Stories(), record.NamelessDestroys()
	s.Candidates = audit.CandidatesIn(s.Guests)
	s.RefusedWrits = refusals.newestOf(audit.VMIDsOf(guest, s.Guests))

	s.damaged = s.damaged || slices.ContainsFunc(report.Findings, s.isAffectedBy)
	if report.CastsDoubt() {
		s.Warning = "the record is NOT SOUND, so this answer may be wrong or incomplete. To list the findings, run writ audit verify"
	} else if len(s.Candidates) == 1 && f.canReadTwice() {
		s.explainOnlyOrder(cmd.Context(), record.Excerpt(src.source.LedgerID(), s.Candidates[0].Nonce))
	}
	return s, nil
}

// changesElsewhere says whose changes a source lacks. It is empty if there are no such instances.
func changesElsewhere(ctx context.Context, gateways *instances.Gateways, from changes) string {
	if len(gateways.Missing(time.Time{})) == 0 {
		return "" // this saves reading the changes again
	}

	_ = audit.ReadChanges(ctx, from, func(e change.Entry, _ []byte) error { // the first read has reported any damage
		gateways.Include(e.Instance)
		return nil
	})

	var gaps []string
	for _, name := range gateways.Missing(time.Time{}) {
		gaps = append(gaps, change.MissingFrom(audit.SafeLine(name)))
	}
	return strings.Join(gaps, " ")
}

func (s whyAnswer) isAffectedBy(f audit.Finding) bool {
	return f.Kind == audit.Unreadable || f.Kind == audit.Incomplete || slices.ContainsFunc(s.Guests, func(g *audit.GuestStory) bool {
		return slices.ContainsFunc(g.Entries, func(e audit.StoryEntry) bool {
			return e.Position == f.Position || (e.Order != "" && strings.Contains(f.Stream, e.Order))
		})
	})
}

// canReadTwice is false for standard input and other pipes.
func (f *whyFlags) canReadTwice() bool {
	info := files.Stat(f.export)
	return f.export != "-" && (info == nil || info.Mode().IsRegular())
}

// nonceOf replaces the id of an attempt with its operation's nonce. Without a service, that reads
// the whole ledger.
func (f *whyFlags) nonceOf(a *app, cmd *cobra.Command, given string) (string, error) {
	if !apiclient.IsOpID(given) || !f.canReadTwice() {
		return given, nil
	}
	var n op.Nonce
	switch {
	case f.store == "" && f.export == "":
		c, err := f.service.Open()
		if err != nil {
			return "", err
		}
		if n, err = c.NonceOfAttempt(cmd.Context(), given); err != nil {
			return "", err
		}
	default:
		var err error
		if n, err = search(a, cmd, f, audit.NonceOfAttempt, given); err != nil {
			return "", err
		}
	}
	return cmp.Or(string(n), given), nil // without such an attempt, it may be the beginning of a nonce
}
