package audit_test

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// callLate records an op that failed without effect, and then a task of its attempt.
func callLate(r *record, name string, vmid int, upid string) *story {
	s := r.story(name, vmid)
	s.launched().put(s.failed(op.KindInterrupted, op.EffectNone, "no answer"))
	r.journal(op.GateStream(r.agents), "contested "+name, op.TypeContested, op.Contested{
		Agent: "lab", Instance: r.agents, At: r.tick(), NonceShort: s.doc.Nonce.Short(), OpID: s.opID, Attempt: 1, UPID: upid, State: "failed",
	})
	return s
}

func recordWithLateCall(t *testing.T, upid string) (*record, *story) {
	t.Helper()
	r := newRecord(t)
	r.policy("100-199")
	return r, callLate(r, "late", 105, upid)
}

// knowingAll returns options that declare each finding of a report known, if it has an id.
func knowingAll(r *audit.Report) audit.Options {
	o := audit.Options{KnownFindings: make(map[string]string)}
	for _, f := range r.Findings {
		if f.ID != "" {
			o.KnownFindings[f.ID] = "INC-7 <b>"
		}
	}
	return o
}

func textAndPage(t *testing.T, r *audit.Report) (text, page string) {
	t.Helper()
	var asText, asPage bytes.Buffer
	if err := r.WriteText(&asText); err != nil {
		t.Fatal(err)
	}
	if err := r.WriteHTML(&asPage); err != nil {
		t.Fatal(err)
	}
	return asText.String(), asPage.String()
}

func TestFindingIDDependsOnlyOnItsEvent(t *testing.T) {
	rec, late := recordWithLateCall(t, "UPID:late")
	id := verify(t, rec.memory, audit.Options{}).Findings[0].ID

	if want := "finding-0dfea6fba07a1e00d09fcee9601b"; id != want {
		t.Errorf("got %s, want %s, which auditors have on file", id, want)
	}
	if got := verifyExport(t, export(t, rec.memory)).Findings[0].ID; got != id {
		t.Errorf("the export has %s, and the ledger %s", got, id)
	}
	if told, _ := whyEverywhere(t, rec, late.doc.Nonce); told.Findings[0].ID != id {
		t.Errorf("the story has %s, and the audit %s", told.Findings[0].ID, id)
	}

	other, _ := recordWithLateCall(t, "UPID:other")
	if got := verify(t, other.memory, audit.Options{}).Findings[0].ID; got == id {
		t.Errorf("another event also has %s", id)
	}
}

func TestKnownFindingIsListedButSound(t *testing.T) {
	rec, _ := recordWithLateCall(t, "UPID:late")
	before := verify(t, rec.memory, audit.Options{})
	if before.Sound || before.CastsDoubt() {
		t.Errorf("got sound %t and doubt %t, want neither", before.Sound, before.CastsDoubt())
	}

	after := verify(t, rec.memory, knowingAll(before))
	if !after.Sound || !strings.HasPrefix(after.Verdict(), "SOUND, except for 1 known finding") || len(after.UnmatchedFindings) > 0 {
		t.Errorf("got %s, and the unmatched ids %v", after.Verdict(), after.UnmatchedFindings)
	}

	id := before.Findings[0].ID
	text, page := textAndPage(t, after)
	if !strings.Contains(text, id) || !strings.Contains(text, "INC-7 <b>") {
		t.Errorf("the text lacks the id or the note:\n%s", text)
	}
	if !strings.Contains(page, id) || !strings.Contains(page, "INC-7 &lt;b&gt;") {
		t.Errorf("the page lacks the id or the escaped note:\n%s", page)
	}
}

func TestKnownFindingHidesNoOther(t *testing.T) {
	backdate := func(r *record, name string, vmid int) {
		r.now = r.now.Add(-time.Hour)
		r.story(name, vmid).done()
	}
	for name, c := range map[string]struct {
		first, next func(*record)
		want        audit.Kind
	}{
		"second late call": {
			func(r *record) { callLate(r, "first", 105, "UPID:first") }, func(r *record) { callLate(r, "next", 106, "UPID:next") }, audit.Contested,
		},
		"second backdated op": {
			func(r *record) { backdate(r, "first", 105) }, func(r *record) { backdate(r, "next", 106) }, audit.PolicyMissing,
		},
		"forbidden op": {
			func(r *record) { backdate(r, "first", 105) }, func(r *record) { backdate(r, "next", 300) }, audit.DecisionDiffers,
		},
	} {
		t.Run(name, func(t *testing.T) {
			rec := newRecord(t)
			rec.policy("100-199")
			c.first(rec)
			known := knowingAll(verify(t, rec.memory, audit.Options{}))
			if r := verify(t, rec.memory, known); !r.Sound || len(r.KnownFindings) == 0 {
				t.Fatalf("got %s, want known findings only: %+v", r.Verdict(), r.Findings)
			}

			c.next(rec)
			if r := verify(t, rec.memory, known); r.Sound || r.FindingsByKind[c.want] == 0 {
				t.Errorf("got %s with %v, want %s", r.Verdict(), r.FindingsByKind, c.want)
			}
		})
	}
}

func TestChangedEventCantBeKnown(t *testing.T) {
	events := wholeEvents(t)
	changed := &events[events.find(t, nonce("done").Stream(), 1)]
	changed.Data = bytes.Replace(changed.Data, []byte("/qemu/105"), []byte("/qemu/106"), 1)

	r := verify(t, events, audit.Options{})
	if r.Sound || !r.CastsDoubt() || len(knowingAll(r).KnownFindings) > 0 {
		t.Errorf("got %s with %+v, want doubt and no id", r.Verdict(), r.Findings)
	}
}

func TestParseKnownFindings(t *testing.T) {
	const id = "finding-0123456789abcdef0123456789ab"
	got, err := audit.ParseKnownFindings("# reviewed\r\n\r\n  " + id + "\tINC-7, by carol \r\n")
	if want := map[string]string{id: "INC-7, by carol"}; err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v and %v, want %v", got, err, want)
	}

	for _, line := range []string{id, id[:20] + " cut off", "INC-7 " + id, id + "0 too long"} {
		if _, err := audit.ParseKnownFindings("# reviewed\n" + line); err == nil || !strings.HasPrefix(err.Error(), "line 2 ") {
			t.Errorf("%q: got %v, want a refusal of line 2", line, err)
		}
	}
}

func TestNoLineOfAnAuditDeclaresAFindingKnown(t *testing.T) {
	rec, late := recordWithLateCall(t, "UPID:late")
	text, page := textAndPage(t, verify(t, rec.memory, audit.Options{}))
	_, told := whyEverywhere(t, rec, late.doc.Nonce)

	for line := range strings.Lines(text + page + told) {
		if notes, _ := audit.ParseKnownFindings(line); len(notes) > 0 {
			t.Errorf("%q declares %v", line, slices.Collect(maps.Keys(notes)))
		}
	}
}
