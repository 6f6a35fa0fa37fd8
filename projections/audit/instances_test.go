package audit_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

// changesBy returns the record of an instance that has passed one change.
func changesBy(instance string) []string {
	return chained(
		fmt.Sprintf(`"kind":"start","at":"2026-11-22T09:00:00Z","instance":%q`, instance),
		fmt.Sprintf(`"kind":"call","at":"2026-11-22T09:01:00Z","id":%q,"user":"root@pam","address":"::1","method":"PUT","path":"/x"`,
			instance),
		fmt.Sprintf(`"kind":"result","at":"2026-11-22T09:01:01Z","id":%q,"status":200`, instance),
	)
}

// verifyWithChanges audits a ledger with one or more records of changes.
func verifyWithChanges(t *testing.T, r *record, records ...[]string) *audit.Report {
	t.Helper()
	var files []audit.ChangeFile
	for i, lines := range records {
		files = append(files, audit.ChangeFile{Name: fmt.Sprint("file-", i), Write: func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, strings.Join(append(slices.Clone(lines), ""), "\n"))
			return err
		}})
	}
	got := verify(t, r.memory, audit.Options{})
	if err := got.AddChanges(t.Context(), files[0].Write, files[1:]...); err != nil {
		t.Fatal(err)
	}
	return got
}

func TestAuditNamesInstancesWhoseChangesItHasAndLacks(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.takeOver("first")
	r.takeOver("second")
	r.journal(notice.AlarmStream, "lab", notice.TypeAlarm, notice.RaisedAlarm{Instance: "alarmed", At: r.tick()})
	r.journal(signin.PasskeyPrefix+"00", "lab", signin.TypePasskeySignedIn, signin.PasskeySignedIn{Instance: "visited", At: r.tick()})
	r.agents = "refusing"
	r.refused(gate.Reason("malformed"), nil, op.Intent{})
	says := []string{
		"Included: the changes of instance first.",
		"Missing: any changes of instances alarmed, refusing, second, visited, which the ledger names.",
	}
	got := verifyWithChanges(t, r, changesBy("first"))
	var text, page bytes.Buffer
	if got.WriteText(&text) != nil || got.WriteHTML(&page) != nil {
		t.Fatal("the result can't be written")
	}
	for _, want := range says {
		if !strings.Contains(text.String(), want) || !strings.Contains(page.String(), want) {
			t.Errorf("the text or the page lacks %q:\n%s", want, &text)
		}
	}
	start := []string{`"kind":"start","at":"2026-11-22T09:00:00Z","instance":"first"`}
	handInWithChanges(t, r.memory, start, period.Scope{}).says(t, says...)
	handIn(t, r.memory, period.Scope{}).says(t, "No changes are included.", "alarmed, first, refusing")
}

func TestAuditAddsUpChangesOfSeveralInstances(t *testing.T) {
	first, second := changesBy("first"), changesBy("second")
	edited := []string{second[0], strings.Replace(second[1], "root", "anna", 1), second[2]}
	r := newRecord(t)
	r.policy("100-199")
	r.takeOver("first")
	r.takeOver("accept-rollback") // a command, which has no changes
	r.takeOver("second")
	r.seal(change.Digest([]byte(second[2])))
	for name, c := range map[string]struct {
		records [][]string
		want    string
	}{
		"both":             {[][]string{first, second}, "2 of {[first second] [] 0}"},
		"one twice":        {[][]string{first, second, first}, "2 of {[first second] [] 0}"},
		"overlapping":      {[][]string{first[2:], first}, "1 of {[first] [second] 1}"},
		"named by a seal":  {[][]string{first, second[1:]}, "2 of {[first second] [] 0}"},
		"without its name": {[][]string{first[1:], second}, "2 of {[second] [first] 1}"},
		"edited":           {[][]string{first, edited}, "2 of {[first second] [] 0}, changes-altered at file-1, line 3"},
		"shortened":        {[][]string{first, second[:1]}, "1 of {[first second] [] 0}, seal-differs at seals@0"},
	} {
		report := verifyWithChanges(t, r, c.records...)
		got := fmt.Sprint(report.Changes.Passed, " of ", *report.ChangesOf)
		for _, f := range report.Findings {
			where, _, _ := strings.Cut(f.Where(), ", position")
			got += fmt.Sprintf(", %s at %s", f.Kind, where)
		}
		if got != c.want || report.Changes.Unanswered != 0 {
			t.Errorf("%s: got %s and %d unanswered, want %s", name, got, report.Changes.Unanswered, c.want)
		}
	}
}

func TestAuditMissesNoChangesOfLoneInstanceWithoutGateway(t *testing.T) {
	r := newRecord(t)
	r.takeOver("first")
	if got := verifyWithChanges(t, r, nil).ChangesOf; len(got.Missing) != 0 {
		t.Errorf("without a gateway: got %+v", got)
	}
	r.seal(change.Digest([]byte("a change")))
	if got := verifyWithChanges(t, r, nil).ChangesOf; len(got.Missing) != 1 {
		t.Errorf("with a sealed change: got %+v", got)
	}
}
