package audit_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections/audit"
)

// behind returns what a service exports after a position.
func behind(t *testing.T, l audit.Ledger, p eventstore.Position) []byte {
	t.Helper()
	after := eventstore.Cursor{}
	if p > 0 {
		after = eventstore.After(p)
	}
	var out bytes.Buffer
	if _, err := audit.NewExporter(&out, l.LedgerID(), after).Export(context.Background(), l, nil); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// An export that is cut off anywhere and continued by a received one equals an uninterrupted one.
func TestRelayContinuesExport(t *testing.T) {
	events := wholeEvents(t)
	for i := range events {
		events[i].Position = eventstore.Position(i) // the first one at 0, as in some stores
	}
	for name, l := range map[string]audit.Ledger{
		"whole": events, "damaged at the beginning": unreadable{events, 1}, "damaged": unreadable{events, 9},
	} {
		t.Run(name, func(t *testing.T) {
			whole := behind(t, l, 0)
			fresh := new(bytes.Buffer)
			if _, err := audit.NewExporter(fresh, l.LedgerID(), eventstore.Cursor{}).Relay(bytes.NewReader(whole),
				nil); err != nil || !bytes.Equal(fresh.Bytes(), whole) {
				t.Fatalf("from the beginning: %v, and the export differs: %t", err, !bytes.Equal(fresh.Bytes(), whole))
			}
			for cut := bytes.IndexByte(whole, '\n') + 1; cut <= len(whole); cut += 1 + bytes.IndexByte(append(whole[cut:], '\n'), '\n') {
				var out bytes.Buffer
				x, good, err := audit.ResumeExport(bytes.NewReader(whole[:cut]), &out)
				if err != nil {
					t.Fatalf("cut at %d: %v", cut, err)
				}
				if _, err := x.Relay(bytes.NewReader(behind(t, l, x.From())), nil); err != nil {
					t.Fatalf("cut at %d, from %d: %v", cut, x.From(), err)
				}
				if got := append(bytes.Clone(whole[:good]), out.Bytes()...); !bytes.Equal(got, whole) {
					t.Fatalf("cut at %d, good up to %d: the export differs", cut, good)
				}
			}
		})
	}
}

func TestRelayAfterDamageToTheLastEvent(t *testing.T) {
	events := wholeEvents(t)
	for i := range events {
		events[i].Position = eventstore.Position(i + 1)
	}
	whole := export(t, events)
	lines := bytes.SplitAfter(whole, []byte("\n"))
	var out bytes.Buffer
	x, good, err := audit.ResumeExport(bytes.NewReader(bytes.Join(lines[:11], nil)), &out)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := x.Relay(bytes.NewReader(behind(t, unreadable{events, 10}, x.From())), nil); err != nil {
		t.Fatal(err)
	}
	if got := append(bytes.Clone(whole[:good]), out.Bytes()...); !bytes.Equal(got, whole) {
		t.Error("the export is not that of the ledger before it was damaged")
	}
}

func TestRelayRejectsOtherExports(t *testing.T) {
	l := wholeEvents(t)
	whole := export(t, l)
	lines := bytes.SplitAfter(whole, []byte("\n"))
	went := wholeEvents(t)
	went[29].ID[0]++
	resume := func() *audit.Exporter {
		x, _, err := audit.ResumeExport(bytes.NewReader(bytes.Join(lines[:31], nil)), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	from := resume().From()
	rest := behind(t, l, from)
	for name, tt := range map[string]struct {
		with []byte
		says string
	}{
		"a shorter ledger":        {behind(t, l[:20], from), "another copy"},
		"one that went otherwise": {behind(t, went, from), "another copy"},
		"another place":           {whole, "it continues after position"},
		"another ledger":          {bytes.Replace(rest, []byte(l.LedgerID()), []byte("0000000000000000"), 1), "ledger 0000000000000000"},
		"one that is cut off":     {rest[:len(rest)/2], "ended early"},
		"one without a manifest":  {rest[:bytes.LastIndex(rest, []byte(`{"manifest"`))], "ended early"},
		"one that was changed":    {bytes.Replace(rest, []byte(`"type":"Op`), []byte(`"type":"op`), 1), "altered in transit"},
		"one that can't be read":  {bytes.Replace(rest, []byte(`"revision":`), []byte(`"revisiom":`), 1), "altered in transit"},
		"something else":          {[]byte("hello\n"), "not a header"},
	} {
		if _, err := resume().Relay(bytes.NewReader(tt.with), nil); err == nil || !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: got %v, want %q", name, err, tt.says)
		}
	}
}

// A flakyWriter fails once, after a number of successful writes.
type flakyWriter struct{ successes int }

func (w *flakyWriter) Write(p []byte) (int, error) {
	w.successes--
	if w.successes == -1 {
		return 0, io.ErrShortWrite
	}
	return len(p), nil
}

func TestRelayReturnsWriteErrors(t *testing.T) {
	whole := export(t, wholeEvents(t))
	for successes := range 2 { // the header, and then an event
		x := audit.NewExporter(&flakyWriter{successes}, ledger, eventstore.Cursor{})
		if _, err := x.Relay(bytes.NewReader(whole), nil); !errors.Is(err, io.ErrShortWrite) {
			t.Errorf("after %d writes: got error %v, want the writer's", successes, err)
		}
	}
}

func TestRelayReportsProgress(t *testing.T) {
	events := make(list, audit.ProgressEvery+1)
	for i := range events {
		events[i] = eventstore.Recorded{Stream: "s", Type: "Happened", Position: eventstore.Position(i + 1)}
	}

	var got []audit.Progress
	x := audit.NewExporter(io.Discard, ledger, eventstore.Cursor{})
	_, err := x.Relay(bytes.NewReader(export(t, events)), func(p audit.Progress) { got = append(got, p) })

	if err != nil || len(got) != 1 || got[0].Events != audit.ProgressEvery || got[0].Done == 0 {
		t.Errorf("got %+v and error %v, want one report after %d events", got, err, audit.ProgressEvery)
	}
}
