package audit_test

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections/audit"
)

// seal records a seal as the leader does, and returns it.
func (r *record) seal(changes ...string) seal.Seal {
	r.t.Helper()
	s, err := audit.SealOf(context.Background(), audit.NewStoreReader(r.memory), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	r.journal(seal.Stream, "lab", seal.TypeSealed,
		seal.Sealed{Seal: s, Agent: "lab", Instance: r.agents, At: r.tick(), Changes: strings.Join(changes, "")})
	return s
}

func (l list) without(streams ...string) list {
	return slices.DeleteFunc(slices.Clone(l), func(e eventstore.Recorded) bool { return slices.Contains(streams, string(e.Stream)) })
}

func TestSealsRevealAShortenedOrRewrittenExport(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.story("first", 105).done()
	first := r.seal()
	r.story("hidden", 106).done()
	second := r.seal()
	r.story("last", 107).done()
	kept := []seal.Seal{r.seal(), first, second, second}
	whole, hidden := list(r.events()), nonce("hidden").Stream()
	rewritten := whole.without(seal.Stream)
	end := &rewritten[rewritten.find(t, nonce("first").Stream(), 3)]
	end.Data = bytes.Replace(end.Data, []byte("no guest"), []byte("No guest"), 1)
	rewritten.reseal(t, nonce("first").Stream())
	type found = map[audit.Kind]int
	for name, tt := range map[string]struct {
		events list
		seals  []seal.Seal
		want   found
		says   string
	}{
		"whole": {
			whole, kept, nil, "Complete up to 2026-11-23 09:00:15 UTC, according to 3 seals. No seal covers the last 1 event.",
		},
		"an op removed":                 {whole.without(hidden), nil, found{audit.SealDiffers: 1}, "Completeness was not checked"},
		"with the seals on record, too": {whole.without(hidden, seal.Stream), nil, nil, "Completeness was not checked"},
		"and the auditor has kept them": {
			whole.without(hidden, seal.Stream), kept, found{audit.SealBeyondEnd: 2}, "contradicts 2 seals, and matches 1",
		},
		"the end removed":            {whole[:11], kept, found{audit.SealBeyondEnd: 1}, "shortened or rewritten"},
		"rewritten, with new chains": {rewritten, kept[1:2], found{audit.SealDiffers: 1}, "shortened or rewritten"},
		"replaced with another ledger": {
			whole, []seal.Seal{{Ledger: "0000000000000000", Events: 3}}, found{audit.SealDiffers: 1}, "shortened or rewritten",
		},
		"a mailbox that two ledgers share": {
			whole, append(kept[:1:1], seal.Seal{Ledger: "0000000000000000", Events: 3}), nil, "according to 1 seal.",
		},
		"replaced, and sealed again": {
			whole, append(kept[:1:1], seal.Seal{Ledger: "0000000000000000", Events: 3}),
			nil, "Not compared: 1 seal of other ledgers, such as 0000000000000000.",
		},
		"replaced, with an empty seal": {
			whole,
			[]seal.Seal{{Ledger: "0000000000000000", Events: 3}, {Ledger: ledger}},
			found{audit.SealDiffers: 1},
			"shortened or rewritten",
		},
	} {
		src, err := audit.OpenExport(bytes.NewReader(export(t, tt.events)), 0) // with a new manifest
		if err != nil {
			t.Fatal(err)
		}
		got, err := audit.Verify(t.Context(), src, audit.Options{Seals: tt.seals})
		var text strings.Builder
		_ = got.WriteText(&text)
		if err != nil || !maps.Equal(got.FindingsByKind, tt.want) || got.Sound != (tt.want == nil) ||
			!strings.Contains(text.String(), tt.says) {
			t.Errorf("%s: got %v and\n%s\nwant %v and %q", name, err, &text, tt.want, tt.says)
		}
	}
}

func TestRestoredBackupShowsItsAlarmAndItsLostSeals(t *testing.T) {
	upToBackup := func() (*record, seal.Seal) {
		r := newRecord(t)
		r.policy("100-199")
		r.story("first", 105).done()
		return r, r.seal()
	}
	lost, before := upToBackup()
	lost.story("lost", 106).done()
	kept := []seal.Seal{before, lost.seal()}

	r, _ := upToBackup()
	r.journal(notice.AlarmStream, "lab", notice.TypeAlarm,
		notice.RaisedAlarm{At: r.tick(), Message: "launching is stopped: it is an old copy"})
	got := verify(t, r.memory, audit.Options{Seals: kept})
	var text, html strings.Builder
	_, _ = got.WriteText(&text), got.WriteHTML(&html)
	if got.FindingsByKind[audit.SealBeyondEnd] != 1 || got.Seals.Explained != 0 ||
		!strings.Contains(text.String(), "it is an old copy") || !strings.Contains(html.String(), "it is an old copy") {
		t.Errorf("got\n%s\nwant the alarm, and a seal beyond the end", &text)
	}

	r.rollBack("00112233445566ff")
	r.story("later", 107).done()
	after := r.seal()
	got = verify(t, r.memory, audit.Options{Seals: append(kept, after)})
	s := got.Seals
	if got.Sound || s.Matched != 2 || s.Explained != 1 || len(got.Findings) != 1 ||
		!strings.Contains(got.Findings[0].Found, "rollback that root on pve1 accepted") {
		t.Errorf("after it was accepted: got %+v and %+v, want the lost seal listed and explained", s, got.Findings)
	}
	if got = verify(t, r.memory, audit.Options{Seals: []seal.Seal{after}}); !got.Sound {
		t.Errorf("with the seals since: got %+v", got.Findings)
	}

	// It explains neither what the restored copy had sealed, nor what was sealed later.
	before.Hash[0]++
	got = verify(t, list(r.events()).without(nonce("later").Stream()), audit.Options{Seals: []seal.Seal{before, after}})
	if got.Seals.Failed != 2 || got.Seals.Explained != 0 {
		t.Errorf("got %+v, want two seals without an explanation", got.Seals)
	}
}

func TestSealsRevealRemovedChanges(t *testing.T) {
	lines := func(instance string, times ...string) (all []string) {
		prev := ""
		for _, at := range times {
			all = append(all, `{"kind":"start","at":"2026-11-`+at+`Z","instance":"`+instance+`","prev":"`+prev+`"}`)
			prev = change.Digest([]byte(all[len(all)-1]))
		}
		return all
	}
	whole := lines("node-a", "22T08:00:00", "23T08:00:00", "24T08:00:00")
	r := newRecord(t)
	r.policy("100-199")
	r.seal(change.Digest([]byte(whole[1])))
	for name, tt := range map[string]struct {
		lines []string
		want  int
	}{
		"whole": {whole, 0}, "shortened": {whole[:1], 1}, "rewritten": {lines("node-a", "22T08:00:00", "23T08:00:01"), 1},
		"expired": {whole[2:], 0}, "another instance's": {lines("node-b", "22T08:00:00"), 0},
	} {
		got := verify(t, r.memory, audit.Options{})
		err := got.AddChanges(t.Context(), func(_ context.Context, w io.Writer) error {
			_, err := io.WriteString(w, strings.Join(tt.lines, "\n")+"\n")
			return err
		})
		if err != nil || len(got.Findings) != tt.want || got.FindingsByKind[audit.SealDiffers] != tt.want || got.Sound != (tt.want == 0) {
			t.Errorf("%s: got %v and %+v, want %d findings", name, err, got.Findings, tt.want)
		}
	}
}

func TestSealOfRejectsAnIncompleteExport(t *testing.T) {
	data := export(t, wholeEvents(t))
	src, err := audit.OpenExport(bytes.NewReader(data[:len(data)/2]), 0)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := audit.SealOf(t.Context(), src, nil); err == nil {
		t.Errorf("got %s", s)
	}
}

func TestVerifyListsTheNewestAlarms(t *testing.T) {
	r := newRecord(t)
	for i := range 25 {
		r.journal(notice.AlarmStream, "lab", notice.TypeAlarm,
			notice.RaisedAlarm{At: r.tick(), Message: string(rune('a'+i)) + " " + string(nonce("x"))})
	}
	rows := verify(t, r.memory, audit.Options{}).Alarms.Rows()
	if len(rows) != 21 || !strings.HasPrefix(rows[0].Value, "5 more") || rows[20].Value != "y "+nonce("x").Short() {
		t.Errorf("got %v", rows)
	}
}

func TestSealedTimeNeverComesFromTheStore(t *testing.T) {
	w := newWaiting(t)
	dated := w.now
	w.journal(request.DraftPrefix+string(w.doc.Nonce), "lab", request.TypeDrafted, request.Drafted{Nonce: w.doc.Nonce})
	kept, events := w.record.seal(), list(w.events())
	for i := range events {
		events[i].RecordedAt = dated.AddDate(1, 0, 0)
	}
	r, err := audit.Verify(t.Context(), audit.NewStoreReader(events), audit.Options{Seals: []seal.Seal{kept}})
	if err != nil || !r.Sound || !r.Seals.Until.Equal(dated) {
		t.Errorf("got %+v, %v, %v; want a sound record up to %s", r.Seals, r.Findings, err, dated)
	}
}
