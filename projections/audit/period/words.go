package period

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/projections/audit"
)

func when(t time.Time) string { return t.UTC().Format("2 January 2006, 15:04") }

func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

func span(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return count(max(int(d/time.Second), 1), "second")
	case d < 2*time.Hour:
		return count(int(d/time.Minute), "minute")
	case d < 48*time.Hour:
		return count(int(d/time.Hour), "hour")
	}
	return count(int(d/(24*time.Hour)), "day")
}

func (r *Report) operationsWith(has func(*Operation) bool) (n int) {
	for _, row := range r.Operations {
		if has(row) {
			n++
		}
	}
	return n
}

// Second counts the operations for which the record shows that a second person approved.
func (r *Report) Second() int { return r.operationsWith((*Operation).Second) }

// NamedInFile counts those of them whose requester is only a name in a signed file, or one that was given with --as.
func (r *Report) NamedInFile() int {
	return r.operationsWith(func(row *Operation) bool { return row.Proof == NamedRequester })
}

// Caveat returns a warning if any second person rests only on a signer's claim. Otherwise it is empty.
func (r *Report) Caveat() string {
	var sentences []string
	say := func(n int, what string) {
		if n > 0 {
			sentences = append(sentences,
				fmt.Sprintf("For %s with a second person, the requester is only %s.", count(n, "operation"), what))
		}
	}
	claimed := r.operationsWith(func(row *Operation) bool { return row.Proof == NamedRequester && row.claimed })
	say(r.NamedInFile()-claimed, "a name in a signed file")
	say(claimed, "a name that an administrator gave with --as")
	return strings.Join(sentences, " ")
}

// UnknownRequesters counts the operations that one person approved for an unknown requester.
func (r *Report) UnknownRequesters() int {
	return r.operationsWith(func(row *Operation) bool { return row.doubt == UnknownRequester })
}

// Headline sums up the report in one sentence.
func (r *Report) Headline() string {
	parts := []string{count(len(r.Operations), "destructive operation"), fmt.Sprintf("%d approved by a second person", r.Second())}
	if n := r.UnknownRequesters(); n > 0 {
		parts = append(parts, fmt.Sprintf("%d with an unknown requester", n))
	}
	if n := len(r.Waiting); n > 0 {
		parts = append(parts, count(n, "guest")+" still waiting")
	}
	return list(append(parts, count(len(r.Exceptions), "exception"))) + "."
}

// Period describes the period, with its last day if it ends at midnight.
func (s Scope) Period() string {
	const day = "2 January 2006"
	midnight := func(t time.Time) bool { return t.Equal(t.Truncate(24 * time.Hour)) }
	from, until := "From the beginning of the record", "its end"
	switch {
	case s.From.IsZero():
	case midnight(s.From):
		from, until = s.From.Format(day), "the end of the record"
	default:
		from, until = when(s.From), "the end of the record"
	}
	switch {
	case s.Until.IsZero():
	case midnight(s.Until):
		until = s.Until.Add(-time.Second).Format(day) + " inclusive"
	default:
		until = when(s.Until)
	}
	return from + " to " + until
}

// BeginsBeforeRecord reports whether a part of the period, or all of it, is older than the record's first event.
func (r *Report) BeginsBeforeRecord() bool {
	return r.endsBeforeRecord() || (!r.From.IsZero() && r.From.Before(r.First))
}

func (r *Report) endsBeforeRecord() bool { return r.First.IsZero() || !r.before(r.First) }

// Unrecorded says which part of the period is older than the record. It is empty if none is.
func (r *Report) Unrecorded() string {
	switch {
	case r.First.IsZero():
		return "The record is empty, so this report knows nothing about the period."
	case r.endsBeforeRecord():
		return fmt.Sprintf("The record only begins on %s UTC, so this report knows nothing about the period.", when(r.First))
	case r.BeginsBeforeRecord():
		return fmt.Sprintf("The record only begins on %s UTC, so this report knows nothing about the time before.", when(r.First))
	}
	return ""
}

// Sealed reports whether all of the auditor's seals match, and cover the whole period.
func (r *Report) Sealed() bool { return r.sealedToEnd() && !r.BeginsBeforeRecord() }

func (r *Report) sealedToEnd() bool {
	s := r.Audit.Seals
	if !allMatch(s) || r.unsealed() > 0 {
		return false
	}
	if r.Until.IsZero() {
		return s.Unsealed == 0
	}
	return !r.before(s.Until)
}

// allMatch reports whether the auditor has seals, and all of them match this ledger.
func allMatch(s *audit.Seals) bool {
	if s == nil || s.Matched == 0 {
		return false
	}
	return s.Failed == 0 && s.OtherLedgers == 0 && s.Unreadable == 0
}

func (r *Report) unsealed() int {
	return r.operationsWith(func(row *Operation) bool { return !row.Sealed })
}

// Coverage says how far the auditor's seals cover the period.
func (r *Report) Coverage() string {
	s := r.Audit.Seals
	if !allMatch(s) {
		return r.Audit.Completeness()
	}
	text := fmt.Sprintf("The record is complete up to %s, according to %s.", when(s.Until), count(s.Matched, "seal"))
	switch n := r.unsealed(); {
	case r.Sealed():
		return text + " That covers the whole period."
	case r.endsBeforeRecord():
		return text + " That covers no part of the period."
	case r.sealedToEnd():
		return text + fmt.Sprintf(" That only covers the period from %s on.", when(r.First))
	case n > 0:
		return text + fmt.Sprintf(" No seal covers the rest of the period, or %d of the operations.", n)
	}
	return text + " That covers every operation listed, but not the rest of the period."
}

func (r *Report) exceptionsWith(has func(Exception) bool) (n int) {
	for _, x := range r.Exceptions {
		if has(x) {
			n++
		}
	}
	return n
}

// Alarms counts the period's alarms as an audit does. They include destroys outside writ, and periods that the host had forgotten.
func (r *Report) Alarms() int { return r.exceptionsWith(func(x Exception) bool { return x.isAlarm }) }

// Worst counts what an auditor must not miss. It is empty if there is nothing.
func (r *Report) Worst() string {
	var parts []string
	if n := r.exceptionsWith(func(x Exception) bool { return x.Kind == WithoutOrder }); n > 0 {
		parts = append(parts, count(n, "destroy")+" without approval")
	}
	if n := r.exceptionsWith(func(x Exception) bool { return x.Kind == SkippedWait }); n > 0 {
		parts = append(parts, count(n, "skipped wait"))
	}
	if n := r.Alarms(); n > 0 {
		parts = append(parts, count(n, "alarm")+" in all")
	}
	if len(parts) == 0 {
		return ""
	}
	return list(parts) + "."
}

// A Power says who could approve what.
type Power struct {
	Role, Approvers string
	What            []string
}

// Powers describes the policy at the period's end.
func (r *Report) Powers() (all []Power) {
	doc := r.Policy.Policy
	for _, name := range slices.Sorted(maps.Keys(doc.Roles)) {
		all = append(all, Power{audit.SafeLine(name), text(doc.Roles[name].Approvers()), texts(doc.Roles[name].Powers())})
	}
	if unsigned := doc.Unsigned(); len(unsigned) > 0 {
		all = append(all, Power{"–", "no approval needed", texts(unsigned)})
	}
	return all
}

// What names the operation and its target.
func (row *Operation) What() string {
	switch {
	case row.Target == "" && row.Name == "":
		return row.Action
	case row.Target == "":
		return row.Action + " (" + row.Name + ")"
	case row.Name == "":
		return row.Action + " " + row.Target
	}
	return row.Action + " " + row.Name + ", " + row.Target
}

// State is the outcome in words.
func (row *Operation) State() string {
	switch row.Outcome {
	case Done:
		word := cmp.Or(row.Result, "done")
		return strings.ToUpper(word[:1]) + word[1:]
	case NoEffect:
		return "Nothing was changed"
	case Partial:
		return "Partly done"
	case Unsettled:
		return "Not ended"
	case Damaged:
		return "Record unreadable"
	case Unknown:
	}
	return "Unknown"
}

// Outcomes sums up the operations under a standing order.
func (o *StandingOrder) Outcomes() []string {
	counts := make(map[string]int)
	for _, row := range o.Operations {
		counts[row.Class+", "+strings.ToLower(row.State())]++
	}
	var all []string
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		all = append(all, fmt.Sprintf("%d × %s", counts[what], what))
	}
	return all
}
