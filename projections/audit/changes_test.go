package audit_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/projections/audit"
)

// chained returns lines that hold the digest of the one before.
func chained(lines ...string) []string {
	prev := ""
	for i, line := range lines {
		lines[i] = fmt.Sprintf(`{%s,"prev":%q}`, line, prev)
		sum := sha256.Sum256([]byte(lines[i]))
		prev = hex.EncodeToString(sum[:])
	}
	return lines
}

func TestChangesAreCheckedAndCounted(t *testing.T) {
	lines := chained(
		`"kind":"start","at":"2026-12-23T09:00:00Z"`,
		`"kind":"call","at":"2026-12-23T09:01:00Z","id":"a","user":"root@pam","address":"192.0.2.7","method":"PUT","path":"/cluster/options"`,
		`"kind":"call","at":"2026-12-23T09:02:00Z","id":"b","user":"root@pam","address":"192.0.2.7","method":"PUT","path":"/cluster/options"`,
		`"kind":"result","at":"2026-12-23T09:02:01Z","id":"a","status":200`,
		`"kind":"gap","at":"2026-12-23T09:03:00Z","missed":3`,
	)
	for name, c := range map[string]struct {
		lines  []string
		passed uint64
		found  string
	}{
		"whole":            {lines, 2, ""},
		"without old days": {lines[1:], 2, ""},
		"edited":           {append([]string{lines[0], strings.Replace(lines[1], "root", "anna", 1)}, lines[2:]...), 2, "changes, line 3"},
		"removed":          {append([]string{lines[0]}, lines[2:]...), 1, "changes, line 2"},
		"not JSON":         {append([]string{lines[0], "x"}, lines[2:]...), 1, "changes, line 2"},
	} {
		r := &audit.Report{Sound: true, FindingsByKind: make(map[audit.Kind]int)}
		if err := r.AddChanges(t.Context(), func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, strings.Join(c.lines, "\n")+"\n")
			return err
		}); err != nil {
			t.Fatal(err)
		}
		got := ""
		if len(r.Findings) > 0 {
			got = r.Findings[0].Where()
		}
		if got != c.found || r.Sound != (c.found == "") || r.Changes.Passed != c.passed || r.Changes.Missed != 3 ||
			r.Changes.Unanswered == 0 {
			t.Errorf("%s: found %q, sound %t, %+v", name, got, r.Sound, r.Changes)
		}
		if until := time.Date(2026, 12, 23, 9, 3, 0, 0, time.UTC); !r.Changes.Until.Equal(until) {
			t.Errorf("%s: until %s", name, r.Changes.Until)
		}
	}
}

func TestUnreadableChangesMakeNoSoundReport(t *testing.T) {
	r := &audit.Report{Sound: true, Complete: true}
	err := r.AddChanges(t.Context(), func(context.Context, io.Writer) error { return errors.New("disk on fire") })
	if err == nil || r.Sound || r.Complete || !strings.Contains(r.Stopped, "disk on fire") {
		t.Errorf("got %+v, %v", r, err)
	}
}

func auditOfChanges(t *testing.T, lines ...string) *audit.Report {
	r := &audit.Report{Sound: true, FindingsByKind: make(map[audit.Kind]int)}
	err := r.AddChanges(t.Context(), func(_ context.Context, w io.Writer) error {
		_, err := io.WriteString(w, strings.Join(lines, "\n")+"\n")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestChangeWithUnknownOutcomeCountsAsUnanswered(t *testing.T) {
	for status, want := range map[int]uint64{0: 1, 502: 1, 596: 1, 200: 0, 500: 0} {
		r := auditOfChanges(t, chained(
			`"kind":"call","at":"2026-12-23T09:01:00Z","id":"a","user":"root@pam","method":"PUT","path":"/cluster/options"`,
			fmt.Sprint(`"kind":"result","at":"2026-12-23T09:02:01Z","id":"a","status":`, status),
		)...)
		if r.Changes.Unanswered != want {
			t.Errorf("status %d: got %d unanswered, want %d", status, r.Changes.Unanswered, want)
		}
	}
}
