package audit_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections/audit"
)

// shown returns the three forms of a report.
func shown(t *testing.T, name string, r *audit.Report) {
	t.Helper()
	var text, html bytes.Buffer
	if err := r.WriteText(&text); err != nil {
		t.Fatal(err)
	}
	if err := r.WriteHTML(&html); err != nil {
		t.Fatal(err)
	}
	data, err := r.JSON()
	if err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "testdata/"+name+".txt", text.Bytes())
	golden.Compare(t, "testdata/"+name+".html", html.Bytes())
	golden.Compare(t, "testdata/"+name+".json", append(data, '\n'))
	for form, got := range map[string]string{"text": text.String(), "html": html.String(), "json": string(data)} {
		for _, n := range []string{"done", "in flight", "second attempt"} {
			if strings.Contains(got, string(nonce(n))) {
				t.Errorf("the %s shows a nonce whole", form)
			}
		}
	}
}

func TestReports(t *testing.T) {
	t.Run("sound", func(t *testing.T) {
		shown(t, "sound", verify(t, wholeRecord(t).memory, audit.Options{}))
	})
	t.Run("damaged", func(t *testing.T) {
		l := wholeEvents(t)
		l[l.find(t, nonce("done").Stream(), 3)].Data = []byte("<script>alert(1)</script>\x1b[2J")
		i := l.find(t, nonce("in flight").Stream(), 0)
		l[i].Type = "<b>\x1b]0;title\a"
		shown(t, "damaged", verify(t, l, audit.Options{}))
	})
	t.Run("today", func(t *testing.T) {
		doc := policyDocument("100-107")
		p, err := gate.Compile(doc, 3)
		if err != nil {
			t.Fatal(err)
		}
		r := verify(t, wholeRecord(t).memory, audit.Options{Today: p, Limit: 3})
		if r.Today.Allowed != 4 || r.Today.Refused != 7 || r.Today.ByReason["out-of-scope"] != 7 || len(r.Today.Ops) != 3 {
			t.Errorf("got %+v, want 4 allowed and 7 out of scope, three of them listed", r.Today)
		}
		if !r.Sound {
			t.Error("what today's policy says makes the record unsound")
		}
		shown(t, "today", r)
	})
}

func TestFindingsBeyondTheLimitAreCounted(t *testing.T) {
	l := wholeEvents(t)
	for i := range l {
		l[i].ID[0]++
	}
	r := verify(t, l, audit.Options{Limit: 2})
	if len(r.Findings) != 2 || r.Omitted() != r.FindingsByKind[audit.WrongID]-2 || r.Omitted() < 10 {
		t.Errorf("listed %d, omitted %d of %v, want 2 listed and the rest counted", len(r.Findings), r.Omitted(), r.FindingsByKind)
	}
	if r.Findings[0].Position >= r.Findings[1].Position {
		t.Errorf("positions %d and %d, want the first ones in order", r.Findings[0].Position, r.Findings[1].Position)
	}
}

func TestEveryKindHasAMeaning(t *testing.T) {
	for _, k := range audit.Kinds() {
		if k.Meaning() == "unknown kind" {
			t.Errorf("%s: no meaning", k)
		}
	}
}

func TestWhy(t *testing.T) {
	rec := wholeRecord(t)
	data := export(t, rec.memory)
	for _, name := range []string{
		"done", "second attempt", "on people's word", "unclear", "in flight", "adopted", "voided", "too late", "after the rollback",
	} {
		t.Run(name, func(t *testing.T) {
			n := string(nonce(name))
			s, err := audit.Why(context.Background(), audit.NewStoreReader(rec.memory), n)
			if err != nil {
				t.Fatal(err)
			}
			var text bytes.Buffer
			if err := s.WriteText(&text); err != nil {
				t.Fatal(err)
			}
			golden.Compare(t, "testdata/why-"+strings.NewReplacer(" ", "-", "'", "").Replace(name)+".txt", text.Bytes())
			if len(s.Findings) != 0 || strings.Contains(text.String(), n) {
				t.Errorf("findings %+v (want none), nonce shown whole: %t", s.Findings, strings.Contains(text.String(), n))
			}
			for from, given := range map[string]string{
				"the export": n, "the beginning of its nonce": n[:8], "a shortened nonce": n[:8] + "…",
			} {
				src, err := audit.OpenExport(bytes.NewReader(data), 0)
				if err != nil {
					t.Fatal(err)
				}
				same, err := audit.Why(context.Background(), src, given)
				if err != nil {
					t.Fatalf("from %s: %v", from, err)
				}
				var got bytes.Buffer
				if err := same.WriteText(&got); err != nil {
					t.Fatal(err)
				}
				if got.String() != text.String() {
					t.Errorf("from %s: got\n%s\nwant\n%s", from, &got, &text)
				}
			}
		})
	}
}

// whyEverywhere returns the story from the store by the whole nonce. By its beginning, and from an export, it must be the
// same.
func whyEverywhere(t *testing.T, r *record, n op.Nonce) (*audit.Story, string) {
	t.Helper()
	src, err := audit.OpenExport(bytes.NewReader(export(t, r.memory)), 0)
	if err != nil {
		t.Fatal(err)
	}
	var first *audit.Story
	var told string
	for _, ask := range []struct {
		src   audit.Reader
		given op.Nonce
	}{{audit.NewStoreReader(r.memory), n}, {audit.NewStoreReader(r.memory), n[:8]}, {src, n}} {
		s, err := audit.Why(context.Background(), ask.src, string(ask.given))
		if err != nil {
			t.Fatalf("%s, from the %s: %v", ask.given, ask.src.Name(), err)
		}
		var text bytes.Buffer
		if err := s.WriteText(&text); err != nil {
			t.Fatal(err)
		}
		if first == nil {
			first, told = s, text.String()
		}
		if text.String() != told || strings.Contains(told, string(n)) {
			t.Errorf("%s, from the %s: got\n%s\nwant, without the whole nonce:\n%s", ask.given, ask.src.Name(), &text, told)
		}
	}
	return first, told
}

func (r *record) refusedWrit(n op.Nonce, reason gate.Reason, detail string) {
	r.journal(op.GateStream(r.agents), n.Short(), op.TypeRefused, op.Refused{
		Agent: "lab", Instance: r.agents, At: r.tick(), Reason: string(reason), Detail: detail, NonceShort: n.Short(),
		EnvelopeSHA256: op.DigestOf([]byte("writ")), Intent: op.Intent{Class: op.GuestDestroy, Target: target(105)},
		SubmittedBy: "ci", PolicySerial: r.serial,
	})
}

func TestWhyListsRefusals(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	ran, never := nonce("ran"), nonce("never ran")
	r.refusedWrit(ran, gate.QuorumNotMet, "one of two has signed")
	r.refusedWrit(never, gate.Expired, "expires_at: it was yesterday")
	r.refusedWrit(ran, gate.QuorumNotMet, "still one of two has signed")
	r.story("ran", 105).done()
	r.refusedWrit(nonce("another"), gate.UnknownKey, "who is that")
	r.journal(op.GateStream(r.agents), ran.Short(), op.TypeRefused, op.Refused{
		Agent: "lab", Instance: r.agents, At: r.tick(), Reason: string(gate.QuorumNotMet),
		Detail: "resolution: one of two has signed", NonceShort: ran.Short(),
		Resolution: true, EnvelopeSHA256: op.DigestOf([]byte("resolution")), SubmittedBy: "ci", PolicySerial: r.serial,
	})

	s, text := whyEverywhere(t, r, ran)
	if len(s.Refusals) != 2 || s.Refusals[0].Times != 2 || s.Refusals[0].Detail != "still one of two has signed" || len(s.Findings) != 0 ||
		!strings.Contains(text, "Refused 2 times (quorum-not-met): a writ") ||
		!strings.Contains(text, "Refused 1 time (quorum-not-met): a resolution") {
		t.Errorf("an op that ran: got %+v, %+v and\n%s", s.Refusals, s.Findings, text)
	}
	s, text = whyEverywhere(t, r, never)
	if len(s.Refusals) != 1 || s.State != op.Absent || len(s.Findings) != 0 || !strings.Contains(text, "nothing sent to the host") ||
		!strings.Contains(text, "expires_at: it was yesterday") || strings.Contains(text, "were checked and hold") {
		t.Errorf("a writ that never ran: got %+v and\n%s", s, text)
	}
	if _, err := op.Marshal(s); err != nil {
		t.Error(err)
	}

	r.journal(op.GateStream("node-a"), "refusals", op.TypeRefusalsCounted, op.RefusalsCounted{
		Agent: "lab", Instance: "node-a", From: r.now, To: r.now, ByReason: map[string]int{"expired": 7},
	})
	if _, err := audit.Why(context.Background(), audit.NewStoreReader(r.memory),
		string(nonce("unheard of"))); !errors.Is(err, audit.ErrNotOnRecord) || !strings.Contains(err.Error(), "one of 7 refusals") {
		t.Errorf("one of which nothing is on record: got %v, want that it may be among those that were counted", err)
	}
}

func TestWhyIncludesAdoptionsAndContests(t *testing.T) {
	taken := func(r *record, upid, by string) {
		r.journal(op.UPIDStream(upid), by, op.TypeUPIDAdopted,
			op.UPIDAdopted{UPID: upid, OpID: by, Agent: "lab", Instance: "node-a", At: r.tick()})
	}
	late := func(r *record, n op.Nonce, opID string) {
		r.journal(op.GateStream("node-a"), "contested", op.TypeContested, op.Contested{
			Agent: "lab", Instance: "node-a", At: r.tick(), NonceShort: n.Short(),
			OpID: opID, Attempt: 1, UPID: "UPID:late", State: "failed",
		})
	}
	tests := map[string]struct {
		tell func(*record, *story)
		kind audit.Kind // empty: nothing is found
		says string
	}{
		"a task that was started after its end": {func(r *record, s *story) {
			s.launched().put(s.failed(op.KindInterrupted, op.EffectNone, "m"))
			late(r, s.doc.Nonce, s.opID)
		}, audit.Contested, "the host started a task for attempt 1, although the op was failed on record"},
		"one of an op that is not on record": {func(r *record, s *story) { late(r, s.doc.Nonce, "0a") }, audit.Contested, "UPID:late"},
		"one of an op whose nonce begins alike": {func(r *record, s *story) {
			s.done()
			late(r, s.doc.Nonce, "0a")
		}, "", "were checked and hold"},
		"a task that another op had taken": {func(r *record, s *story) {
			s.launched()
			taken(r, s.upid(), "0a")
			s.put(s.running()).put(s.succeeded())
		}, audit.TaskOfTwoOps, "Another op (attempt 0a) adopted the task"},
		"a task that another op takes": {func(r *record, s *story) {
			s.done()
			taken(r, s.upid(), "0a")
		}, audit.TaskOfTwoOps, "Another op (attempt 0a) adopted the task"},
		"a task that was found, and not followed yet": {func(r *record, s *story) {
			s.launched()
			taken(r, s.upid(), s.opID)
		}, "", "Recovery adopted a task for this op"},
		"another op's task": {func(r *record, s *story) {
			s.done()
			taken(r, "UPID:x", "0a")
		}, "", "were checked and hold"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			s := r.story("told", 105)
			tt.tell(r, s)
			got, text := whyEverywhere(t, r, s.doc.Nonce)
			if !strings.Contains(text, tt.says) {
				t.Errorf("got\n%s\nwant it to say %q", text, tt.says)
			}
			found := len(got.Findings)
			if (tt.kind == "" && found != 0) || (tt.kind != "" && (found != 1 || got.Findings[0].Kind != tt.kind)) {
				t.Errorf("findings %+v, want %q", got.Findings, tt.kind)
			}
		})
	}
}

func TestWhyOfDamagedOp(t *testing.T) {
	l := wholeEvents(t)
	i := l.find(t, nonce("done").Stream(), 1)
	l[i].Data = bytes.Replace(l[i].Data, []byte("/qemu/105"), []byte("/qemu/106"), 1)
	s, err := audit.Why(context.Background(), audit.NewStoreReader(l), string(nonce("done")))
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Findings) != 1 || s.Findings[0].Kind != audit.Altered || len(s.Steps) != 4 || !strings.Contains(s.Headline, "unreadable") {
		t.Errorf("got %+v, want one finding and all four steps", s)
	}
}

func TestWhyOfUnknownNonce(t *testing.T) {
	src := audit.NewStoreReader(wholeRecord(t).memory)
	if _, err := audit.Why(context.Background(), src, "00000000"); !errors.Is(err, audit.ErrNotOnRecord) {
		t.Errorf("got %v, want %v", err, audit.ErrNotOnRecord)
	}
	for _, given := range []string{"", "abc", "ABCDEF0123", "zzzzzzzz", strings.Repeat("0", op.MaxNonceDigits+1)} {
		if _, err := audit.Why(context.Background(), src, given); err == nil || errors.Is(err, audit.ErrNotOnRecord) {
			t.Errorf("%q: got %v, want that it is no nonce", given, err)
		}
	}
}

// An op whose end is missing must not look as if it were in flight.
func TestWhyOfIncompleteLedger(t *testing.T) {
	l := wholeEvents(t)
	for i := range l {
		l[i].Position = eventstore.Position(i + 1)
	}
	end := l.find(t, nonce("done").Stream(), 3)
	whole := export(t, l)
	lines := bytes.SplitAfter(whole, []byte("\n"))
	why := func(text, name string) (*audit.Story, error) {
		src, err := audit.OpenExport(strings.NewReader(text), 0)
		if err != nil {
			t.Fatal(err)
		}
		return audit.Why(context.Background(), src, string(nonce(name)))
	}
	cut := string(bytes.Join(lines[:1+end], nil))
	damaged := strings.Replace(string(whole), string(lines[1+end]), "damaged\n", 1)
	for name, tt := range map[string]struct {
		source string
		kind   audit.Kind
	}{
		"cut off":         {cut, audit.Incomplete},
		"a line damaged":  {damaged, audit.Unreadable},
		"the store's gap": {string(export(t, unreadable{l, l[end].Position})), audit.Unreadable},
	} {
		s, err := why(tt.source, "done")
		if err != nil || len(s.Findings) == 0 || s.Findings[0].Kind != tt.kind {
			t.Errorf("%s: got %+v, %v, want %s", name, s, err, tt.kind)
		}
	}
	if s, err := why(damaged, "adopted"); err != nil || len(s.Findings) != 0 {
		t.Errorf("an op that has ended: got %+v, %v, want nothing found", s, err)
	}
	if _, err := why(cut, "adopted"); err == nil || errors.Is(err, audit.ErrNotOnRecord) ||
		!strings.Contains(err.Error(), "part of the record can't be read") {
		t.Errorf("an op behind the end: got %v, want that the export is not whole", err)
	}
}

func TestReportHidesNoncesInErrors(t *testing.T) {
	l := wholeEvents(t)
	for i := range l {
		l[i].Position = eventstore.Position(i + 1)
	}
	n := string(nonce("done"))
	r := verifyExport(t, export(t, unreadable{l, l[l.find(t, nonce("done").Stream(), 2)].Position}))
	if whole, err := r.JSON(); err != nil || strings.Contains(string(whole), n) || !strings.Contains(string(whole), n[:8]) {
		t.Errorf("got %s, %v, want the nonce shortened", whole, err)
	}
}
