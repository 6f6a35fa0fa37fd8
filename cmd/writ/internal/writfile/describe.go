package writfile

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
)

// Describe prints a writ in plain words: the target, what will be lost, and the conditions.
// signedop has rejected control and invisible characters.
func Describe(w io.Writer, d signedop.Document, now time.Time) { DescribeUnder(w, nil, d, now) }

// DescribeUnder is Describe for a signer who may have read the policy. Nil means that the policy is unknown.
func DescribeUnder(w io.Writer, policy *gate.Policy, d signedop.Document, now time.Time) {
	headline, losses := inWords(d)
	fmt.Fprintf(w, "  %s\n", headline)
	describeLosses(w, d, losses)
	if hasConditions(d) {
		describeExpectations(w, d.Expect)
	}
	describeOldValues(w, d.Params)
	fmt.Fprintln(w)
	describeOrigin(w, d.Reason, d.RequestedBy, d.Role, d.Audience)
	describeWhen(w, policy, d, now)
	describeValidity(w, d, now)
}

// NameGuest prints a writ's guest, if it has one, so that the warnings that follow have a subject.
func NameGuest(w io.Writer, d signedop.Document) {
	g := d.Target.Guest
	if g == nil {
		return
	}

	name := ""
	if d.Expect.Name != "" {
		name = " (" + console.OneLine(d.Expect.Name) + ")"
	}
	fmt.Fprintf(console.SafeWriter{W: w}, "Guest: %s %d%s\n", g.Type, g.VMID, name)
}

// describeLosses prints what is lost, and what takes its place.
func describeLosses(w io.Writer, d signedop.Document, losses []string) {
	if d.Class.About().Unverified {
		fmt.Fprint(w, "\n  Could be lost:\n")
	} else {
		fmt.Fprint(w, "\n  Lost for good:\n")
	}
	for _, loss := range losses {
		fmt.Fprintf(w, "    - %s\n", loss)
	}
	if d.Intent().About().Takes == class.TakesGuestByRestore {
		describeRestored(w, d)
	}
	describeCall(w, d.Params)
}

// hasConditions reports whether a writ depends on what the host shows.
func hasConditions(d signedop.Document) bool {
	return d.Params.Old != "" || d.Target.Guest != nil || d.Target.Volume != "" || !d.Class.About().CarriesCall
}

// describeWhen prints what comes before the operation, and whether it can be undone.
func describeWhen(w io.Writer, policy *gate.Policy, d signedop.Document, now time.Time) {
	if d.StandingOrder != "" {
		describeTerm(w, "Under", "standing order "+d.StandingOrder.Short()+", which people have signed in its place")
	}
	if d.After != "" {
		describeTerm(w, "Only after", fmt.Sprintf("operation %s has stopped the guest", d.After.Short()))
	}
	if d.AtOnce {
		describeTerm(w, "Recycle bin", fmt.Sprintf("it is there now (%s), and doesn't wait for its day", d.SetAside.Short()))
	} else if d.SetAside != "" {
		describeTerm(w, "Recycle bin", "it waits there first, and can be kept until it is destroyed")
	}
	describeTerm(w, "Data is lost", withoutBin(policy, d, now))
}

func describeValidity(w io.Writer, d signedop.Document, now time.Time) {
	if d.SetAside != "" && !d.AtOnce {
		describeTerm(w, "Stay in bin", d.SetAside.Short())
	}
	if !d.SignedAt.IsZero() {
		describeTerm(w, "Signed on", unixTime(d.SignedAt.Unix()))
	}
	describeTerm(w, "Valid", validity(d.NotBefore, d.ExpiresAt, now))
}

// NoRecycleBin tells a signer that an operation takes data that can't be brought back. Describe prints it where it applies.
const NoRecycleBin = "at once, no recycle bin"

// mayHaveBin reports whether a signer may count on a recycle bin. Only a policy that was read rules that out.
func mayHaveBin(policy *gate.Policy) bool { return policy == nil || policy.Document().HasUndo() }

// WarnOfNoUndo prints a banner if a writ takes data past the recycle bin. The policy is nil if it is unknown.
func WarnOfNoUndo(w io.Writer, policy *gate.Policy, d signedop.Document) {
	switch {
	case !request.HasNoUndo(d):
	case !mayHaveBin(policy):
		fmt.Fprint(w, "  *** Once this has run, it can't be undone ***\n")
	default:
		fmt.Fprintf(w, "  *** %s: once this has run, it can't be undone ***\n", request.NoBinLabel)
	}
}

// withoutBin says when a writ takes data past the recycle bin; empty if it doesn't.
func withoutBin(policy *gate.Policy, d signedop.Document, now time.Time) string {
	if !request.HasNoUndo(d) {
		return ""
	}

	when := "at once"
	if d.NotBefore.Sub(now) > gate.MaxClockSkew {
		when = "on its day"
	}
	if !mayHaveBin(policy) {
		return when
	}
	return when + ", no recycle bin"
}

// describeOrigin prints members that all kinds of documents have.
func describeOrigin(w io.Writer, reason, requestedBy, role, audience string) {
	describeTerm(w, "Reason", reason)
	describeTerm(w, "Requested by", requestedBy)
	describeTerm(w, "Signed as", role)
	describeTerm(w, "For", audience+" (the only service that accepts it)")
}

// describeTerm prints a row, unless its value is empty.
func describeTerm(w io.Writer, name, value string) {
	if value != "" {
		fmt.Fprintf(w, "  %-13s %s\n", name, value)
	}
}

// describeExpectations lists what identifies the target.
func describeExpectations(w io.Writer, x signedop.Expect) {
	fmt.Fprint(w, "\n  It only runs if the host still shows exactly this:\n")
	row := func(name, value string) {
		if value != "" {
			fmt.Fprintf(w, "    %-15s %s\n", name, value)
		}
	}

	row("name", x.Name)
	row("SMBIOS UUID", x.SMBIOSUUID)
	row("generation id", x.VMGenID)
	row("uid", x.UID)
	if x.RTime != 0 {
		row("registered", fmt.Sprintf("%s (rtime %d)", unixTime(x.RTime/1000), x.RTime))
	}
	row("writ id", x.WritID)
	row("config digest", x.Digest)

	row("status", x.Status)
	if r := x.Run; r != nil {
		since := unixTime(r.Started)
		if r.PID != 0 {
			since += fmt.Sprintf(" (process %d)", r.PID)
		}
		row("running since", since)
	}
	if x.CTime != nil {
		row("created", unixTime(*x.CTime))
	}

	row("MAC addresses", listOrNone(x.MACs))
	row("volumes", listOrNone(x.Volumes))
	describeSubject(row, x)
	row("plan", x.Plan)
}

// describeSubject lists what identifies a snapshot, archive, volume, pool or disk.
func describeSubject(row func(name, value string), x signedop.Expect) {
	volume := func(name string, v *signedop.VolumeExpect) {
		if v == nil {
			return
		}
		row(name+" size", sizeText(v.Size))
		if v.CTime != nil {
			row(name+" time", unixTime(*v.CTime))
		}
	}

	if x.Snapshot != nil {
		row("snapshot of", unixTime(x.Snapshot.Time))
	}
	volume("archive", x.Archive)
	volume("volume", x.Volume)
	if x.Pool != nil {
		row("pool size", sizeText(x.Pool.Size))
		row("pool on", listOrNone(x.Pool.Members))
	}
	if x.Disk != nil {
		row("disk serial", x.Disk.Serial)
		row("disk WWN", x.Disk.WWN)
		row("disk model", x.Disk.Model)
		row("disk size", sizeText(x.Disk.Size))
	}
}

func unixTime(seconds int64) string { return console.ExactTime(time.Unix(seconds, 0)) }

// sizeText formats a size exactly and rounded.
func sizeText(n int64) string {
	if n == 0 {
		return "unknown"
	}
	if n < 1<<10 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%d bytes (%s)", n, console.HumanBytes(n))
}

// listOrNone returns "" for a nil list.
func listOrNone(items []string) string {
	switch {
	case items == nil:
		return ""
	case len(items) == 0:
		return "none"
	}
	return strings.Join(items, ", ")
}

func isTrue(b *bool) bool { return b != nil && *b }

// validity describes the period in which a document is valid.
func validity(notBefore, expiresAt, now time.Time) string {
	s := fmt.Sprintf("%s to %s (%s)", console.ExactTime(notBefore), console.ExactTime(expiresAt), plainDuration(expiresAt.Sub(notBefore)))
	switch {
	case now.Before(notBefore):
		s += fmt.Sprintf(", begins in %s", plainDuration(notBefore.Sub(now)))
	case !now.Before(expiresAt):
		s += fmt.Sprintf(", EXPIRED %s ago", plainDuration(now.Sub(expiresAt)))
	default:
		s += fmt.Sprintf(", %s left", plainDuration(expiresAt.Sub(now)))
	}
	return s
}

// plainDuration rounds a duration to what people care about: 14d rather than 13d23h59m56s.
func plainDuration(d time.Duration) string {
	unit := time.Millisecond
	switch {
	case d >= 48*time.Hour:
		unit = time.Hour
	case d >= time.Second:
		unit = time.Second
	}
	return text.FormatDuration(d.Round(unit))
}

// A verdictWords describes a resolution and its consequences.
type verdictWords struct{ says, follows string }

func wordsOf(r signedop.Resolution) verdictWords {
	const spent = "This writ never runs again. If the operation is still wanted, sign a new writ."
	switch {
	case r.Verdict == signedop.VerdictSucceeded:
		return verdictWords{
			"It SUCCEEDED: this attempt did all that the writ orders.",
			"It is on record as done. This writ never runs again.",
		}
	case r.Effect == op.EffectNone:
		return verdictWords{
			"It FAILED WITHOUT ANY EFFECT: this attempt changed nothing, and no request or task of it can act any more.",
			"THE SAME WRIT MAY RUN ONCE MORE, while it is valid, if it is submitted again. If you are wrong, it is done twice. " +
				"The service only accepts this if it can ensure that nothing of the attempt can still act.",
		}
	case r.Effect == op.EffectPartial:
		return verdictWords{"It FAILED HALF-WAY: this attempt did a part of what the writ orders.", spent}
	default:
		return verdictWords{"It FAILED, and its effect is unknown: nothing, a part, or all of it.", spent}
	}
}

// DescribeResolution prints what a resolution claims, and what happens once it is submitted.
func DescribeResolution(w io.Writer, r signedop.Resolution, now time.Time) {
	c := wordsOf(r)
	fmt.Fprintf(w, "  Attempt %d of op %s\n\n", r.Attempt, r.Nonce.Short())
	fmt.Fprintf(w, "  The claim:    %s\n", c.says)
	fmt.Fprintf(w, "  What follows: %s\n", c.follows)
	if r.Effect != op.EffectNone {
		// For the effect none, the service ensures this itself.
		fmt.Fprint(w, "  Note:         writ no longer blocks other operations on this target. "+
			"If a request of the attempt can still be on\n"+
			"                its way in the host, it may act later, on whatever has the target's number then.\n")
	}
	fmt.Fprintln(w)
	describeOrigin(w, r.Reason, r.RequestedBy, r.Role, r.Audience)
	describeTerm(w, "Valid", fmt.Sprintf("%s, and only as long as event %d is the newest of the op",
		validity(r.NotBefore, r.ExpiresAt, now), r.Revision))
}

// StandingHeadline describes a standing order in a line.
func StandingHeadline(s signedop.StandingOrder) string {
	may := mayDo(s)
	if s.Undo != "" {
		may += ", with " + text.DurationInWords(s.UndoTime()) + " in the recycle bin"
	}
	return fmt.Sprintf("%s may %s: %s, until %s", s.Client, may, limitsInWords(s.Limits), console.Time(s.ExpiresAt))
}

// mayDo describes the allowed operations.
func mayDo(s signedop.StandingOrder) string {
	var guests, others []string
	for _, c := range s.Classes {
		switch verb := c.About().Verb; {
		case c == op.SnapshotDelete && s.Only.OwnSnapshots:
			guests = append(guests, "delete only the snapshots that it made through the gateway, of")
		case c == op.SnapshotDelete && s.IsRotation():
			guests = append(guests, "delete anyone's snapshots named "+orList(s.Only.Snapshots)+", of")
		case verb != "":
			guests = append(guests, verb)
		default:
			others = append(others, "order "+string(c))
		}
	}
	var may []string
	if len(guests) > 0 {
		what := " guests"
		if s.Only.Own {
			what = " guests that it made itself"
		}
		if len(s.Only.Snapshots) > 0 && !s.IsRotation() {
			what += " to snapshot " + orList(s.Only.Snapshots)
		}
		may = append(may, orList(guests)+what)
	}
	return orList(append(may, others...))
}

func orList(items []string) string {
	if n := len(items); n > 1 {
		return strings.Join(items[:n-1], ", ") + " or " + items[n-1]
	}
	return strings.Join(items, "")
}

func limitsInWords(limits []signedop.Limit) string {
	all := make([]string, len(limits))
	for i, l := range limits {
		all[i] = fmt.Sprintf("%d in all", l.Ops)
		if l.Per != "" {
			all[i] = fmt.Sprintf("%d %s", l.Ops, standing.PeriodInWords(l.Per))
		}
	}
	return "at most " + strings.Join(all, " and ")
}

// DescribeStanding prints what a standing order allows.
func DescribeStanding(w io.Writer, s signedop.StandingOrder, now time.Time) {
	fmt.Fprintf(w, "  %s.\n\n", StandingHeadline(s))
	describeUndo(w, s)
	describeTargets(w, s)
	describeTerm(w, "Only names", strings.Join(s.Only.Names, ", "))
	describeTerm(w, "Only tags", strings.Join(s.Only.Tags, ", "))
	describeTerm(w, "Only nodes", strings.Join(s.Only.Nodes, ", "))
	describeTerm(w, "Snapshots", strings.Join(s.Only.Snapshots, ", "))
	for _, g := range s.Guests {
		describeTerm(w, "Also its own", listedGuest(g))
	}
	for _, g := range s.Kept {
		describeTerm(w, "Lifts keep", fmt.Sprintf("%s is covered although people kept it before %s",
			listedGuest(g), console.Time(s.SignedAt)))
	}
	describeOrigin(w, s.Reason, s.RequestedBy, s.Role+", and limited by that role's rules", s.Audience)
	describeTerm(w, "Valid", validity(s.NotBefore, s.ExpiresAt, now))
	warnOfUserConfig(w, s)
	WarnOfIdleTargets(w, s)
}

// describeUndo says whether a standing order's removals can be undone.
func describeUndo(w io.Writer, s signedop.StandingOrder) {
	if s.Undo == "" {
		fmt.Fprint(w, "  No operation needs a further approval. What is destroyed can't be restored.\n")
		switch {
		case s.CanHaveUndo():
			fmt.Fprint(w, "  This standing order has no undo: guests skip the recycle bin. For undo, sign it with --undo 14d,\n"+
				"  and add standing_undo: true to the policy's rule with undo.\n")
		case slices.Contains(s.Classes, op.GuestDestroy):
			fmt.Fprint(w, "  This standing order has no undo: guests skip the recycle bin. Its other classes can't have undo,\n"+
				"  so for that, allow guest-destroy in a standing order of its own.\n")
		case s.IsRotation():
			fmt.Fprint(w, "  If writ itself runs in one of these guests, that guest is covered, too.\n")
		case s.ResetsPools():
			fmt.Fprintf(w, "  It covers whichever guest is in pool %s at the time, even one that is new under its number,\n"+
				"  or that %s has never read.\n", orList(s.On.Pools), s.Client)
		}
		fmt.Fprintln(w)
		return
	}
	fmt.Fprintf(w, "  No removal needs a further approval. Each guest waits in the recycle bin for %s, where people\n"+
		"  can keep it. Then it is destroyed, and can't be restored.\n\n", text.DurationInWords(s.UndoTime()))
	describeTerm(w, "In the bin", "up to "+console.Count(mostWithin(s, s.UndoTime()), "guest", "guests")+
		" within that time, with all their disks")
	describeTerm(w, "Last destroy", unixTime(s.LastDestroy().Unix())+" at the latest: a guest can wait beyond the order's end")
}

// mostWithin returns how many ops the limits allow within a time.
func mostWithin(s signedop.StandingOrder, span time.Duration) int {
	most := math.MaxInt
	for _, l := range s.Limits {
		periods := 1
		if per, _ := l.Period(); per > 0 {
			periods = int((span + per - 1) / per)
		}
		most = min(most, l.Ops*periods)
	}
	return most
}

func listedGuest(g signedop.GuestIdentity) string {
	identity := strings.TrimSpace(g.SMBIOSUUID + g.VMGenID + g.Name + " " + strings.Join(g.MACs, " "))
	if g.UID != "" {
		identity += fmt.Sprintf(", uid %s, rtime %d", g.UID, g.RTime)
	}
	return fmt.Sprintf("%s %d (%s)", g.Type, g.VMID, identity)
}

// DescribeUnfreeze prints what happens when a freeze ends.
func DescribeUnfreeze(w io.Writer, u signedop.Unfreeze, now time.Time) {
	fmt.Fprintf(w, "  Freeze %d ends: all standing orders are valid again, and guests in the recycle bin are destroyed again.\n", u.Freeze)
	if u.Freeze > 1 {
		fmt.Fprintln(w, "  All earlier freezes end with it.")
	}
	fmt.Fprintln(w)
	describeOrigin(w, u.Reason, u.RequestedBy, u.Role, u.Audience)
	describeTerm(w, "Valid", validity(u.NotBefore, u.ExpiresAt, now))
}
