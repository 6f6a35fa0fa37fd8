package audit

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
)

// An auditor can declare a finding known, so that it no longer makes the record unsound. That must never hide another finding. So a
// finding only gets an id if its event is intact, the audit goes on checking everything, and each repetition is a finding of its own.

// findingIDBytes is long enough that a forger can't make two events with the same id.
const findingIDBytes = 14

var findingIDForm = regexp.MustCompile(fmt.Sprintf(`^finding-[0-9a-f]{%d}$`, 2*findingIDBytes))

// findingID depends only on what exports and copies preserve. That excludes the event's position and the finding's wording. Auditors
// keep these ids, so never change how they are computed.
func findingID(ledger string, kind Kind, e *eventstore.Recorded) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %d %q %s", ledger, kind, e.Stream, e.Revision, e.Type, e.Data))
	return fmt.Sprintf("finding-%x", sum[:findingIDBytes])
}

// findWithID is find for a finding that the auditor can declare known.
func (t *tally) findWithID(kind Kind, e *eventstore.Recorded, opID, expected, found string) {
	f := newFinding(kind, e, opID, expected, found)
	f.ID = findingID(t.auditor.ledger, kind, e)

	note, isKnown := t.auditor.knownFindings[f.ID]
	if !isKnown {
		t.add(f)
		return
	}
	f.Note = SafeLine(note)
	t.known = append(t.known, f)
}

// unmatchedFindings returns the auditor's ids that no finding has, sorted.
func (a *auditor) unmatchedFindings() []string {
	unmatched := maps.Clone(a.knownFindings)
	for _, f := range a.main.known {
		delete(unmatched, f.ID)
	}
	return slices.Sorted(maps.Keys(unmatched))
}

// ParseKnownFindings parses an auditor's list of findings, and returns the note for each id.
//
// It is strict, and demands a note, so that neither an audit's output nor the ids from it can excuse what no auditor has reviewed.
func ParseKnownFindings(text string) (map[string]string, error) {
	notes := make(map[string]string)
	for i, line := range strings.Split(text, "\n") {
		words := strings.Fields(line)
		switch {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case !findingIDForm.MatchString(words[0]):
			return nil, fmt.Errorf("line %d begins with %.40q, which is not the id of a finding: "+
				"write the id as writ audit verify shows it and then your note, or begin a comment with #", i+1, words[0])
		case len(words) == 1:
			return nil, fmt.Errorf("line %d has no note: after the id, write what your review has found", i+1)
		default:
			notes[words[0]] = strings.Join(words[1:], " ")
		}
	}
	return notes, nil
}

// CastsDoubt reports whether the stories of this record may be wrong. A late call casts no doubt, because the record shows it.
func (r *Report) CastsDoubt() bool {
	lateCalls := r.FindingsByKind[Contested]
	hasOnlyLateCalls := r.Complete && lateCalls > 0 && lateCalls == r.findings()
	return !r.Sound && !hasOnlyLateCalls
}

// CastsDoubt is [Report.CastsDoubt] for one finding.
func (f Finding) CastsDoubt() bool { return f.Kind != Contested }
