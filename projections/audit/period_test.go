package audit_test

// The tests of package period are here, because they need this package's ledgers.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/csv"
	"fmt"
	"html"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

// A handedIn is a report as its readers get it.
type handedIn struct {
	*period.Report

	html, csv string
	text      string // of the page
	rows      []map[string]string
}

var (
	markup = regexp.MustCompile(`(?s)<head>.*</head>|<[^>]*>`)
	blocks = strings.NewReplacer("<br>", " ", "<small", " <small", "<dd", " <dd",
		"<td", " | <td", "<th ", " | <th ", "<th>", " | <th>", "</p><p>", "; ")
)

func handIn(t *testing.T, l audit.Ledger, s period.Scope, seals ...seal.Seal) handedIn {
	t.Helper()
	return handInWithChanges(t, l, nil, s, seals...)
}

// handInWithChanges is handIn with lines of the record of changes.
func handInWithChanges(t *testing.T, l audit.Ledger, changed []string, s period.Scope, seals ...seal.Seal) handedIn {
	t.Helper()
	changes := func(_ context.Context, w io.Writer) error {
		_, err := io.WriteString(w, strings.Join(append(chained(changed...), ""), "\n"))
		return err
	}
	r, err := period.Build(t.Context(), audit.NewStoreReader(l), changes, s, audit.Options{Seals: seals})
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]*bytes.Buffer{period.PageFile: {}, period.CSVFile: {}}
	origin := period.Origin{Version: "writ 1.0", Command: "writ audit report --out q4", At: time.Date(2027, 1, 4, 8, 0, 0, 0, time.UTC)}
	if err := r.Write(origin, func(name string) (io.Writer, error) { return files[name], nil }); err != nil {
		t.Fatal(err)
	}
	h := handedIn{Report: r, html: files[period.PageFile].String(), csv: files[period.CSVFile].String()}
	h.text = regexp.MustCompile(`\n+`).ReplaceAllString(html.UnescapeString(markup.ReplaceAllString(blocks.Replace(h.html), "")), "\n")
	lines, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(h.csv, "\ufeff"))).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range lines[1:] {
		row := make(map[string]string)
		for i, name := range lines[0] {
			row[name] = line[i]
		}
		h.rows = append(h.rows, row)
	}
	if !strings.Contains(h.text, fmt.Sprintf("%x", sha256.Sum256([]byte(h.csv)))) {
		t.Error("the page doesn't have the digest of the CSV")
	}
	if n := strings.Count(h.column("kind"), "operation"); !strings.HasPrefix(r.Headline(), fmt.Sprint(n, " destructive")) {
		t.Errorf("the CSV has %d operations, and the page says: %s", n, r.Headline())
	}
	return h
}

func (h handedIn) says(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(h.text, text) {
			t.Errorf("the page doesn't say %q:\n%s", text, h.text)
		}
	}
}

func (h handedIn) column(name string) string {
	var cells []string
	for _, row := range h.rows {
		cells = append(cells, row[name])
	}
	return strings.Join(cells, "|")
}

// withKey returns the policy in which a person also has the key of another.
func withKey(person, keyOf string) gate.PolicyDocument {
	doc := policyDocument("100-199")
	doc.People[person] = gate.Person{Keys: slices.Concat(doc.People[person].Keys, enrolled(keyOf).Keys)}
	return doc
}

// borrowed records an op that mallory's key approved in bob's name.
func (s *story) borrowed() {
	s.signers = []string{"alice", "mallory"}
	started := s.started()
	started.Signers[1].Person = "bob"
	s.put(started).put(s.launching()).put(s.running()).put(s.succeeded())
}

// eventful is a sound record with every kind of exception.
func eventful(t *testing.T) *record {
	t.Helper()
	r := wholeRecord(t)
	r.now = r.now.Add(72 * time.Hour)
	r.load(withKey("bob", "mallory"))
	r.now = r.now.Add(4 * time.Minute)
	r.story("borrowed", 120).borrowed()
	r.now = r.now.Add(2 * time.Minute)
	solo := policyDocument("100-199")
	role := solo.Roles["operator"]
	role.Quorum = 1
	solo.Roles["operator"] = role
	r.load(solo)
	alone := r.story("alone", 121)
	alone.signers = []string{"alice"}
	done := alone.run().succeeded()
	done.Residue = []string{"local-lvm:vm-105-disk-0"}
	alone.put(done)
	shared := r.story("shared account", 123)
	shared.doc.RequestedBy, shared.signers = "root", []string{"alice"}
	shared.done()
	at := outside.Header{At: r.tick()}
	r.journal(outside.Stream, "lab", outside.TypeDestroyed,
		outside.Destroyed{Header: at, Target: target(122), Name: "mail", User: "root@pam", UPID: "UPID:pve1", Time: r.now})
	r.journal(outside.Stream, "lab", outside.TypeTasksRead,
		outside.TasksRead{Header: at, Missed: []outside.Gap{{Node: "pve2", From: r.now.Add(-time.Hour), To: r.now}}})
	r.journal(notice.AlarmStream, "lab", notice.TypeAlarm,
		notice.RaisedAlarm{Instance: "node-b", At: r.tick(), Message: "a task began too late; nonce=" + string(nonce("done"))})
	return r
}

func TestPeriodReportHasDatesGuestsPeopleAndExceptions(t *testing.T) {
	r := eventful(t)
	h := handInWithChanges(t, r.memory, []string{shellChange("a", "23", "alice@pve", "termproxy")}, period.Scope{})
	golden.Compare(t, "testdata/period.txt", []byte(h.text))
	golden.Compare(t, "testdata/period.csv", []byte(h.csv))
	if !h.Audit.Sound || !strings.Contains(h.text, "in this report: approved after a person said no; a person said no too late; skipped waits.") ||
		h.Alarms() != h.Audit.Alarms.Count {
		t.Errorf("want a sound record with every other kind of exception, and the audit's alarms; findings %+v", h.Audit.Findings)
	}
	for n := range r.ops {
		if strings.Contains(h.html+h.csv, string(n[:9])) {
			t.Errorf("nonce %s isn't shortened", n)
		}
	}
	if strings.Contains(h.html+h.csv, "eyJ") || regexp.MustCompile(`<script|src=|href="[^#]`).MatchString(h.html) {
		t.Error("the report has an envelope or a script, or needs another file")
	}
}

func TestBorrowedKeyIsTheFirstException(t *testing.T) {
	r := newRecord(t)
	r.load(gate.PolicyDocument{Version: 1}) // as writ init makes it
	r.policy("100-199")
	r.story("with the first keys", 105).done()
	r.load(withKey("alice", "alice's laptop"))
	newcomer := r.story("with a key that stays", 106)
	newcomer.signers = []string{"alice's laptop", "bob"}
	started := newcomer.started()
	started.Signers[0].Person = "alice"
	newcomer.put(started).put(newcomer.failed(op.KindPrecondition, op.EffectNone, "running"))
	both := withKey("bob", "mallory")
	both.People["alice"] = withKey("alice", "alice's laptop").People["alice"]
	r.load(both)
	r.story("borrowed", 107).borrowed()
	r.load(withKey("alice", "alice's laptop"))
	h := handIn(t, r.memory, period.Scope{})
	h.says(t, "3 destructive operations, 2 approved by a second person, 2 exceptions.",
		"Policy 4, 23 November 2026, 09:00\nbob got a key", "bob's key (SHA256:")
	x := h.Exceptions[0]
	if !strings.Contains(x.Title, "qemu 107") || !strings.Contains(x.Text, "under the name bob") ||
		!strings.Contains(x.Text, "removed again") {
		t.Errorf("got %+v first", x)
	}
	if got := h.column("exceptions"); got != "|new-key|new-key" {
		t.Errorf("got exceptions %s", got)
	}
}

func TestKeyIsNewForADayAtTheTimeOfItsApproval(t *testing.T) {
	revoked := withKey("bob", "mallory")
	revoked.People["bob"].Keys[1].RevokedAt = "2026-01-01T00:00:00Z"
	for name, tt := range map[string]struct {
		first        gate.PolicyDocument
		signs, waits time.Duration
		want         string
	}{
		"within a day":         {policyDocument("100-199"), 23 * time.Hour, 0, "new-key"},
		"after a day":          {policyDocument("100-199"), 25 * time.Hour, 0, ""},
		"the op runs later":    {policyDocument("100-199"), 23*time.Hour + 30*time.Minute, 45 * time.Minute, "new-key"},
		"no longer revoked":    {revoked, time.Hour, 0, "new-key"},
		"it was there already": {withKey("bob", "mallory"), time.Hour, 0, ""},
	} {
		r := newRecord(t)
		r.load(tt.first)
		r.takeOver("node-a")
		r.load(withKey("bob", "mallory"))
		r.now = r.now.Add(tt.signs)
		f := file(t, r)
		f.tell(f.approved("bob", "mallory"))
		r.now = r.now.Add(tt.waits)
		f.borrowed()
		if got := handIn(t, r.memory, period.Scope{}).column("exceptions"); got != tt.want {
			t.Errorf("%s: got exceptions %q, want %q", name, got, tt.want)
		}
	}
}

func TestUnknownRequesterIsNoSecondPerson(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	for i, signers := range [][]string{{"bob"}, {"alice", "bob"}} {
		s := r.story(fmt.Sprint(i), 105+i)
		s.doc.RequestedBy, s.signers = gate.Tokenless, signers
		s.done()
	}
	h := handIn(t, r.memory, period.Scope{})
	if h.says(t, "doesn't show who requested it"); h.column("second_person") != "false|true" {
		t.Errorf("got %s", h.column("second_person"))
	}
}

func TestPeriodHasItsOwnOpsAndPolicies(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	retried := r.story("retried", 105)
	retried.put(retried.started()).put(retried.failed(op.KindPrecondition, op.EffectNone, "running"))
	border := r.now.Add(time.Second)
	r.story("at the border", 106).done()
	retried.done()
	r.policy("100-149")
	early, late := handIn(t, r.memory, period.Scope{Until: border}), handIn(t, r.memory, period.Scope{From: border})
	if got := early.column("vmid") + " " + early.column("outcome") + ", " + late.column("vmid"); got != "105 done, 105|106" {
		t.Errorf("got %s", got)
	}
	late.says(t, "can now approve guest-destroy on guests 100-149", "Role in policy 2")
	if early.says(t, "Role in policy 1"); strings.Contains(early.text, "100-149") || strings.Contains(late.text, "first policy") {
		t.Error("a page has a change of another period")
	}
}

func TestLaterRollbackIsAnExceptionOfThePeriodThatItShortened(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	first := period.Scope{Until: r.now.Add(time.Second)}
	r.story("first", 105).done()
	second := period.Scope{From: first.Until, Until: r.now.Add(time.Hour)}
	r.now = r.now.Add(48 * time.Hour)
	r.journal(notice.AlarmStream, "lab", notice.TypeAlarm, notice.RaisedAlarm{At: r.tick(), Message: "it is an old copy"})
	r.rollBack("00112233445566ff")
	handIn(t, r.memory, second).says(t, "2 exceptions", "it is an old copy",
		"accepted an older copy", "Anything after 23 November 2026, 09:00 may be missing")
	handIn(t, r.memory, first).says(t, "0 exceptions")
}

func TestReportForOneGuestNamesNoOther(t *testing.T) {
	r := eventful(t)
	h := handIn(t, r.memory, period.Scope{VMID: 106})
	h.says(t, "Record of guest 106", "1 destructive operation,", "Destroy web-3, qemu 106",
		"Identity 5c6f0f0e-", "Volumes: local-lvm:", "accepted an older copy")
	if other := regexp.MustCompile(`qemu 1(0[^6]|[12]\d)|began too late`).FindString(h.text + h.csv); other != "" {
		t.Errorf("it has %q", other)
	}
	for volume, want := range map[string]int{
		"local-lvm:vm-105-disk-0": 1, "local:105/vm-105-disk-0.qcow2": 1,
		"tank:subvol-105-disk-0": 1, "tank:base-900-disk-0/vm-105-disk-0": 1,
		"local:backup/vzdump-qemu-105-2026_11_01-00_00_00.vma.zst": 1, "pbs:backup/ct/105/2026-11-01T00:00:00Z": 1,
		"local-lvm:vm-1050-disk-0": 0, "tank:base-105-disk-0/vm-106-disk-0": 0,
	} {
		r := newRecord(t)
		r.journal(outside.Stream, "lab", outside.TypeDestroyed, outside.Destroyed{Target: op.Target{Node: "pve1", Volume: volume}})
		if got := len(handIn(t, r.memory, period.Scope{VMID: 105}).Exceptions); got != want {
			t.Errorf("%s: listed %d times for guest 105, want %d", volume, got, want)
		}
	}
}

func TestReportNeverInventsTheAbsenceOfBackups(t *testing.T) {
	backups := []op.PlanItem{
		{Kind: op.PlanBackup, Name: "pbs:old", Time: 1},
		{Kind: op.PlanBackup, Name: "pbs:new", Time: 2},
		{Kind: op.PlanOtherBackup, Name: "pbs:other"},
	}
	gap := []op.PlanGap{{Kind: op.GapBackups, What: "backups on storage nfs", Why: "offline"}}
	for _, tt := range []struct {
		plan       *op.Plan
		want, page string
	}{
		{nil, "backups not recorded", "The record doesn't show which backups exist"},
		{&op.Plan{}, "the plan listed no backup", "writ saw no backup. Later ones aren't on record"},
		{&op.Plan{Unknown: gap}, "backups not recorded", "The record doesn't show which backups exist"},
		{&op.Plan{Remains: backups}, "pbs:new, pbs:old", "writ saw pbs:new, pbs:old. Later ones aren't on record"},
		{&op.Plan{Remains: backups, Unknown: gap}, "pbs:new, pbs:old (the plan's list may be incomplete)", "pbs:old, but it may have missed others"},
	} {
		r := newRecord(t)
		r.policy("100-199")
		f := &filed{story: r.story("asked for", 105)}
		if tt.plan != nil {
			payload, err := f.doc.Encode()
			if err != nil {
				t.Fatal(err)
			}
			tt.plan.Class = op.GuestDestroy
			f.tell(&request.Made{
				Header: f.header(), AskedBy: "bot", RequestedBy: "alice", ByAgent: true,
				Document: payload, DocumentSHA256: op.DigestOf(payload), Plan: *tt.plan,
			})
		}
		f.done()
		h := handIn(t, r.memory, period.Scope{})
		if h.says(t, "The destroy left the guest's backups in place", tt.page); h.column("backups") != tt.want || (h.column("via") == "AI agent bot") != (tt.plan != nil) {
			t.Errorf("got %v, want backups %q", h.rows, tt.want)
		}
	}
}

func TestReportKeepsTextAsText(t *testing.T) {
	for reason, want := range map[string]string{
		`=HYPERLINK("x")`: `'=HYPERLINK("x")`, "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", "old;=1+1": "old;'=1+1",
		"<script>alert(1)</script>": "<script>alert(1)</script>",
		"für a-b, \"c\"":            "für a-b, \"c\"", strings.Repeat("x", 1024): strings.Repeat("x", 1024),
	} {
		r := newRecord(t)
		r.policy("100-199")
		s := r.story("s", 105)
		s.doc.Reason = reason
		s.done()
		h := handIn(t, r.memory, period.Scope{})
		if h.says(t, "“"+reason+"”"); h.column("reason") != want || strings.Contains(h.html, "<script") {
			t.Errorf("%s: got the cell %q, want %q", reason, h.column("reason"), want)
		}
	}
}

func TestReportListsDamagedOps(t *testing.T) {
	l := wholeEvents(t)
	l[l.find(t, nonce("done").Stream(), 3)].Data = []byte("{}")
	l[l.find(t, nonce("of node-b").Stream(), 0)].Data = []byte("x")
	h := handIn(t, l, period.Scope{})
	h.says(t, "NOT SOUND: 2 findings", "Finding: an event was changed", "10 destructive operations")
	if got := strings.Count(h.column("outcome"), "record-damaged"); got != 2 {
		t.Errorf("got outcomes %s, want two damaged", h.column("outcome"))
	}
}

func TestReportSaysHowFarSealsCoverThePeriod(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.story("first", 105).done()
	first := r.seal()
	r.story("second", 106).done()
	second := r.seal()
	until := period.Scope{Until: r.tick()}
	r.now = r.now.Add(24 * time.Hour)
	r.seal()
	last := r.seal()
	for _, tt := range []struct {
		seals      []seal.Seal
		says, rows string
	}{
		{nil, "Completeness was not checked", "false|false"},
		{[]seal.Seal{first}, "No seal covers the rest of the period, or 1 of the operations", "true|false"},
		{[]seal.Seal{second}, "every operation listed, but not the rest of the period", "true|true"},
		{[]seal.Seal{first, last}, "That covers the whole period", "true|true"},
		{[]seal.Seal{last, {Ledger: ledger, Events: 2}}, "shortened or rewritten", "false|false"},
	} {
		h := handIn(t, r.memory, until, tt.seals...)
		if h.says(t, tt.says); h.column("sealed") != tt.rows {
			t.Errorf("%s: got sealed %s, want %s", tt.says, h.column("sealed"), tt.rows)
		}
	}
}

func TestReportDoesNotVouchForTimeBeforeRecord(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	end := r.tick()
	r.now = r.now.Add(24 * time.Hour)
	r.seal()
	last := r.seal()
	first := handIn(t, r.memory, period.Scope{}).First

	for _, c := range []struct {
		scope  period.Scope
		known  bool
		covers string
	}{
		{period.Scope{Until: end}, true, "covers the whole period"},
		{period.Scope{From: first, Until: end}, true, "covers the whole period"},
		{period.Scope{From: first.Add(-time.Hour), Until: end}, false, "only covers the period from"},
		{period.Scope{From: first.Add(-time.Hour), Until: first}, false, "covers no part"},
		{period.Scope{Until: first}, false, "covers no part"},
	} {
		h := handIn(t, r.memory, c.scope, last)
		h.says(t, c.covers)

		warns := strings.Contains(h.text, "only begins on "+first.UTC().Format("2 January 2006, 15:04"))
		if h.Sealed() != c.known || warns == c.known {
			t.Errorf("%s: sealed: %t, names the record's beginning: %t", c.scope.Period(), h.Sealed(), warns)
		}
	}
}

// The unreadable seal may be the newest one, which would reveal a shortened record.
func TestReportWithAnUnreadableSealDoesNotClaimThePeriod(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	scope := period.Scope{Until: r.tick()}
	r.now = r.now.Add(24 * time.Hour)
	r.seal()
	noChanges := func(context.Context, io.Writer) error { return nil }
	seals := []seal.Seal{r.seal()}
	for unreadable, want := range []bool{true, false} {
		o := audit.Options{Seals: seals, UnreadableSeals: unreadable}
		report, err := period.Build(t.Context(), audit.NewStoreReader(r.memory), noChanges, scope, o)
		if err != nil {
			t.Fatal(err)
		}
		if report.Sealed() != want || strings.Contains(report.Coverage(), "covers the whole period") != want {
			t.Errorf("%d unreadable: got sealed %t, %q", unreadable, report.Sealed(), report.Coverage())
		}
	}
}

// An administrator can delete the ledger. The new one then sends matching seals to the same mailbox.
func TestReportOfAReplacedLedgerDoesNotClaimThePeriod(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	lastQuarter := period.Scope{Until: r.tick()}
	r.now = r.now.Add(24 * time.Hour)
	r.seal()
	h := handIn(t, r.memory, lastQuarter, seal.Seal{Ledger: "0000000000000000", Events: 18234}, r.seal())
	if h.Sealed() || strings.Contains(h.text, "covers the whole period") {
		t.Errorf("got %q, want no claim about the period", h.Coverage())
	}
	h.says(t, "1 seal of other ledgers, such as 0000000000000000", "may have replaced")
}

func TestStandingOrdersAreSummedUp(t *testing.T) {
	for seed := range uint64(20) {
		var w *standingtest.World
		synctest.Test(t, func(t *testing.T) { w = standingtest.Live(t, seed) })
		h := handIn(t, w.Memory, period.Scope{})
		if len(h.rows) == 0 {
			continue
		}
		row := h.rows[0]
		h.says(t, "Standing order "+row["standing_order"], "× guest-destroy, ")
		if row["standing_order"] == "" || row["second_person"] != "true" || strings.Count(h.html, "<small>Operation ") > 0 {
			t.Errorf("got %v, want an op of a standing order that only the CSV lists", row)
		}
		handIn(t, w.Memory, period.Scope{VMID: h.Operations[0].VMID}).says(t, "Operation "+row["nonce"])
		return
	}
	t.Error("no op ran under a standing order")
}

func TestParseScope(t *testing.T) {
	for in, want := range map[[2]string]string{
		{"2026-10-01", "2027-01-01"}:      "1 October 2026 to 31 December 2026 inclusive",
		{"2026-10-01T00:00:00+02:00", ""}: "30 September 2026, 22:00 to the end of the record",
		{"2026-10-01 12:00", ""}:          "1 October 2026, 12:00 to the end of the record",
		{"", "2026-10-01 12:00+01:00"}:    "From the beginning of the record to 1 October 2026, 11:00",
		{"2026-10-01T08:00:00.5Z", ""}:    "1 October 2026, 08:00",
		{"", ""}:                          "From the beginning of the record to its end",
		{"01.10.2026", ""}:                `from: "01.10.2026" is neither a date such as 2026-10-01`,
		{"2026-10-01", "2026-10-01"}:      "until: 2026-10-01 is not after 2026-10-01",
	} {
		s, err := period.ParseScopeAt(in[0], in[1], 0, time.Time{})
		got := s.Period()
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%v: got %q, want %q", in, got, want)
		}
	}
}
