package approvals

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A review is a request as its signed bytes describe it. The service's other statements are kept
// apart, because no signature covers them.
type review struct {
	said     requests.OpRequest
	unsigned []byte // the writ, without a signature
	order    signedop.Document
	// lost is what the operation destroys, without members that the digest doesn't cover.
	lost op.Plan
	// differs says why lost isn't the list that the request is bound to, or is empty.
	differs string
	// hasFreshBackups means that the plan's backups were just read, and aren't those on record.
	hasFreshBackups bool
	// isBrief leaves out the caller if that is the requester, whom the signed part names.
	isBrief bool
}

func readReview(ctx context.Context, c *apiclient.Client, n op.Nonce) (*review, error) {
	r, err := c.Request(ctx, n)
	if err != nil {
		return nil, err
	}
	return reviewOf(n, r)
}

// reviewOf parses a request's document. It doesn't trust what the service says about it.
func reviewOf(n op.Nonce, r requests.OpRequest) (*review, error) {
	raw, err := signedop.Assemble(r.Document)
	if err != nil {
		return nil, fmt.Errorf("the service's document can't be signed: %w", err)
	}
	u, err := signedop.Parse(raw)
	if err != nil {
		return nil, fmt.Errorf("the service's document can't be signed: %w", err)
	}
	if u.Nonce() != n {
		return nil, fmt.Errorf("the service returned the document of request %s, not of %s: "+
			"sign nothing, and tell its administrator", u.Nonce().Short(), n.Short())
	}

	v := &review{said: r, unsigned: raw, order: u.UnverifiedDocument()}
	v.lost = op.Plan{Class: v.order.Class, Target: v.order.Target}
	if r.Plan != nil {
		for _, i := range r.Plan.Op().TakesAway {
			i.Note, i.Users = "", nil
			v.lost.TakesAway = append(v.lost.TakesAway, i)
		}
	}

	switch digest, err := v.lost.Digest(); {
	case err != nil:
		return nil, err
	case v.order.SetAside != "": // what would be lost can change in the recycle bin
	case v.order.Expect.Plan == "":
		v.differs = "the request is bound to no list of what would be lost"
	case v.order.Expect.Plan != digest.String():
		v.differs = fmt.Sprintf("the service's list of what would be lost has the digest %s, "+
			"and the request is bound to %s", digest, v.order.Expect.Plan)
	}
	return v, nil
}

// print shows a request in the order of its page: warnings, what people sign, what the service says, and last the details.
func (v *review) print(w io.Writer, now time.Time) {
	w = console.SafeWriter{W: w}
	v.printDecision(w, now)
	v.printDetails(w, now)
}

// printForApprover fits an ordinary request on one screen. It leaves out identifiers and blank lines, but no warning and no loss.
func (v *review) printForApprover(w io.Writer, now time.Time) {
	brief := *v
	brief.isBrief = true

	var out strings.Builder
	brief.printDecision(&out, now)
	fmt.Fprintf(&out, "Identifiers, digests and what remains: writ requests show %.8s\n", string(v.order.Nonce))
	for line := range strings.Lines(out.String()) {
		if line != "\n" {
			fmt.Fprint(console.SafeWriter{W: w}, line)
		}
	}
}

// otherLosses names what a destroy takes besides the guest and the disks that the writ's own words name.
func (v *review) otherLosses(plan op.Plan) (all []string) {
	for _, i := range plan.TakesAway {
		switch {
		case i.Kind == op.PlanConfig && i.Note != "":
			all = append(all, strings.TrimPrefix(i.Note, "with "))
		case v.isBound() && !v.listIsDetail(): // the whole list was printed
		case i.Kind != op.PlanConfig && !slices.Contains(v.order.Expect.Volumes, i.Name):
			all = append(all, string(i.Kind)+" "+i.Name)
		}
	}
	return all
}

// plan returns the service's plan, which is empty if there is none.
func (v *review) plan() op.Plan {
	if v.said.Plan == nil {
		return op.Plan{}
	}
	return v.said.Plan.Op()
}

func (v *review) printWarnings(w io.Writer) {
	plan := v.plan()
	if v.said.IsWaiting() {
		writfile.WarnOfNoUndo(w, nil, v.order)
	}
	if v.differs != "" {
		fmt.Fprintf(w, "\n  DON'T SIGN: %s.\n", v.differs)
	}
	obstaclesText(w, &v.said)
	writfile.PlanBackups(w, plan)
	writfile.PlanTexts(w, "WARNING: others use what would be lost:", usersOf(plan))
	writfile.PlanGaps(w, plan.Unknown)
}

const unsignedTitle = "The service also says the following. No signature covers it:"

func (v *review) printDecision(w io.Writer, now time.Time) {
	writfile.NameGuest(w, v.order)
	v.printWarnings(w)

	fmt.Fprintf(w, "\nRequest %s, as it is signed:\n\n", v.order.Nonce.Short())
	inAll := ""
	if v.isBound() && v.listIsDetail() {
		inAll = lostSize(v.lost.TakesAway)
	}
	writfile.DescribeDecision(w, v.order, inAll, now)
	if v.isBound() && !v.listIsDetail() {
		v.printBoundList(w)
	}

	fmt.Fprintf(w, "\n%s\n\n", unsignedTitle)
	v.printUnsigned(w, now)
}

func (v *review) printUnsigned(w io.Writer, now time.Time) {
	plan := v.plan()
	v.printBackups(w, plan, now)
	if size := lostSize(v.lost.TakesAway); v.order.SetAside != "" && size != "" {
		fmt.Fprintf(w, "  in all    %s, measured when it was requested\n", size)
	}
	if others := v.otherLosses(plan); len(others) > 0 {
		fmt.Fprintf(w, "  also lost %s\n", console.OneLine(strings.Join(others, "; ")))
	}
	by := console.OneLine(v.said.AskedBy)
	if v.said.ByAgent {
		by += ", an AI agent, which wrote the reason,"
	}
	if !v.isBrief || by != v.order.RequestedBy {
		fmt.Fprintf(w, "  asked by  %s on %s\n", by, console.Time(v.said.MadeAt))
	}
	if !v.said.IsWaiting() {
		fmt.Fprintf(w, "  request   %s\n", v.said.Word())
	}
	signersText(w, &v.said)
	writfile.PlanList(w, "Stopped:", plan.Stops, "")
	notable, _ := notesOf(plan)
	writfile.PlanTexts(w, "About what is taken away:", notable)
}

func (v *review) printDetails(w io.Writer, now time.Time) {
	fmt.Fprint(w, "\nDetails that are signed:\n")
	writfile.DescribeIdentifiers(w, v.order, now)
	fmt.Fprintf(w, "  %-13s %s\n", "SHA-256", op.DigestOf(v.said.Document))
	if v.isBound() && v.listIsDetail() {
		v.printBoundList(w)
	}
	if v.said.Plan == nil {
		return
	}
	plan := v.said.Plan.Op()
	var unsigned strings.Builder
	if v.order.SetAside != "" {
		const title = "Taken away for good, as of the request (backups and snapshots can change that while the guest waits):"
		writfile.PlanList(&unsigned, title, v.lost.TakesAway, "")
	}
	_, usual := notesOf(plan)
	writfile.PlanTexts(&unsigned, "More about what is taken away:", usual)
	writfile.PlanList(&unsigned, "Remains:", plan.Remains, "")
	if unsigned.Len() > 0 {
		fmt.Fprint(w, "\nDetails that are not signed:\n", unsigned.String())
	}
}

// isBound reports whether the signature covers the list of losses. An empty list would deny other losses, such as a call's.
func (v *review) isBound() bool {
	return v.differs == "" && v.order.SetAside == "" && len(v.lost.TakesAway) > 0
}

// listIsDetail reports whether the list of losses only repeats what the writ's own words say: that a guest is gone, with its disks.
func (v *review) listIsDetail() bool {
	return v.order.Class == op.GuestDestroy && !slices.ContainsFunc(v.lost.TakesAway, func(i op.PlanItem) bool {
		return i.Kind == op.PlanVolume && !slices.Contains(v.order.Expect.Volumes, i.Name)
	})
}

func (v *review) printBoundList(w io.Writer) {
	title := fmt.Sprintf("Taken away for good, %s (the signature covers exactly this list):", lostTotal(v.lost.TakesAway))
	writfile.PlanList(w, title, v.lost.TakesAway, "")
}

func usersOf(p op.Plan) (users []string) {
	for _, i := range p.TakesAway {
		if len(i.Users) > 0 {
			users = append(users, fmt.Sprintf("%s is USED BY %s", i.Name, strings.Join(i.Users, ", ")))
		}
	}
	return users
}

var driveName = regexp.MustCompile(`^[a-z]+\d*$`)

// notesOf returns the notes on what is taken away. The usual ones describe a configuration, or only name a disk's drive.
func notesOf(p op.Plan) (notable, usual []string) {
	for _, i := range p.TakesAway {
		switch {
		case i.Note == "":
		case i.Kind == op.PlanConfig || driveName.MatchString(i.Note):
			usual = append(usual, i.Name+": "+i.Note)
		default:
			notable = append(notable, i.Name+": "+i.Note)
		}
	}
	return notable, usual
}

// backupText describes the backup that is restored, or else the guest's newest one. It is empty if there is none.
func backupText(p op.Plan) string {
	if p.Class == op.RestoreOverwrite && !slices.ContainsFunc(p.Remains, op.PlanItem.IsRestored) {
		return "MISSING: the one to restore wasn't found"
	}
	backups := slices.DeleteFunc(slices.Clone(p.Remains), func(i op.PlanItem) bool { return i.Kind != op.PlanBackup })
	if at := slices.IndexFunc(backups, op.PlanItem.IsRestored); at >= 0 {
		backups = backups[at : at+1]
	}
	backups = slices.DeleteFunc(backups, op.PlanItem.OwnerUnknown)
	if len(backups) == 0 || p.Target.Guest == nil {
		return ""
	}
	backup := slices.MaxFunc(backups, func(a, b op.PlanItem) int { return cmp.Compare(a.Time, b.Time) })
	made := "made " + console.Time(time.Unix(backup.Time, 0))
	_, lacks, incomplete := strings.Cut(backup.Note, op.NoteWithout)
	switch {
	case backup.Damaged():
		return "DAMAGED, " + made
	case incomplete:
		lacks, _, _ = strings.Cut(lacks, ";")
		return "INCOMPLETE, without " + strings.TrimSpace(lacks) + ", " + made
	}
	return "yes, " + made
}

// obstaclesText warns of what would make the operation fail now, and of earlier decisions about its guest.
func obstaclesText(w io.Writer, r *requests.OpRequest) {
	if r.IsWaiting() && r.Plan != nil {
		writfile.PlanWarnings(w, r.Plan.Op())
	}
	writfile.PlanTexts(w, "WARNING: it can't run now, the service says. Signatures don't change that:", r.KnownObstacles())
	if r.Unchecked != nil {
		writfile.PlanTexts(w, "WARNING: "+r.Unchecked.Title+":", []string{r.Unchecked.Text})
	}
	if r.LastBackup != nil {
		writfile.PlanTexts(w, "WARNING: "+console.OneLine(r.LastBackup.Title)+":", []string{r.LastBackup.Text})
	}
	warnOfGuest(w, r)
}

// lostTotal sums up a list that may be too long for the screen.
func lostTotal(items []op.PlanItem) string {
	total := console.Count(len(items), "item", "items")
	if size := lostSize(items); size != "" {
		total += " totalling " + size
	}
	return total
}

// lostSize adds up the sizes in a list. It is empty if no item has one.
func lostSize(items []op.PlanItem) string {
	var bytes int64
	incomplete := false
	for _, i := range items {
		if i.Size != nil {
			bytes += *i.Size
			incomplete = incomplete || *i.Size == 0
		}
	}

	switch {
	case bytes > 0:
		return console.TotalBytes(bytes, incomplete)
	case incomplete:
		return "an unknown size"
	}
	return ""
}
