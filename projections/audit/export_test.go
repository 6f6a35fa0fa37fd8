package audit_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections/audit"
)

func export(t testing.TB, l audit.Ledger) []byte {
	t.Helper()
	var out bytes.Buffer
	if _, err := audit.NewExporter(&out, ledger, eventstore.Cursor{}).Export(context.Background(), l, nil); err != nil {
		t.Fatalf("export: %v", err)
	}
	return out.Bytes()
}

func verifyExport(t testing.TB, data []byte) *audit.Report {
	t.Helper()
	src, err := audit.OpenExport(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	r, err := audit.Verify(context.Background(), src, audit.Options{})
	if err != nil {
		t.Fatalf("verify: %v", err)
	}
	return r
}

func TestExportAndStoreGiveTheSameReport(t *testing.T) {
	m := wholeRecord(t).memory
	data := export(t, m)
	golden.Compare(t, "testdata/export.ndjson", data)
	got, want := verifyExport(t, data), verify(t, m, audit.Options{})
	want.Source = "export"
	g, err := op.Marshal(got)
	if err != nil {
		t.Fatal(err)
	}
	w, err := op.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(g, w) || !got.Sound {
		t.Errorf("got\n%s\nwant\n%s", g, w)
	}
}

func TestDamagedExports(t *testing.T) {
	whole := export(t, wholeRecord(t).memory)
	lines := bytes.SplitAfter(whole, []byte("\n"))
	lines = lines[:len(lines)-1] // behind the last line end there is none
	join := func(l [][]byte) []byte { return bytes.Join(l, nil) }
	without := func(i int) []byte {
		return append(join(lines[:i]), join(lines[i+1:])...)
	}
	tests := map[string]struct {
		data []byte
		kind audit.Kind
		says string
	}{
		"the manifest is missing":  {join(lines[:len(lines)-1]), audit.Incomplete, "an end without one"},
		"the last line is cut off": {whole[:len(whole)-2], audit.Incomplete, "cut off"},
		"something behind the end": {append(bytes.Clone(whole), lines[3]...), audit.Incomplete, "more lines"},
		"a line taken out":         {without(8), audit.Incomplete, "events 51"},
		"a time changed": {
			bytes.Replace(whole, []byte(`"recorded_at":"2026-11-23T09:00:01Z"`),
				[]byte(`"recorded_at":"2026-11-23T09:00:02Z"`), 1), audit.Incomplete, "sha256",
		},
		"a line that is no JSON": {append(append(join(lines[:5]), "damaged\n"...), join(lines[5:])...), audit.Unreadable, "line 6"},
		"a line that is far too long": {
			append(append(join(lines[:5]), strings.Repeat("x", 3<<20)+"\n"...), join(lines[5:])...), audit.Unreadable, "longer than",
		},
		"an id in another form": {bytes.Replace(whole, []byte(`"id":"`), []byte(`"id":"{`), 1), audit.Unreadable, "UUID"},
		"a member that is not known": {
			bytes.Replace(whole, []byte(`{"position":`), []byte(`{"place":1,"position":`), 1), audit.Unreadable, "place",
		},
		"an export from the middle on": {fromMiddle(t), audit.Incomplete, "starts after position"},
		"an event that its store lost": {lost(t), audit.Unreadable, "a checksum does not fit"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			r := verifyExport(t, tt.data)
			for _, f := range r.Findings {
				if f.Kind == tt.kind && strings.Contains(f.Found, tt.says) {
					if r.Sound {
						t.Error("the report calls it sound")
					}
					return
				}
			}
			t.Errorf("got %+v, want %s that says %q", r.Findings, tt.kind, tt.says)
		})
	}
}

func fromMiddle(t *testing.T) []byte {
	t.Helper()
	r := wholeRecord(t)
	var out bytes.Buffer
	after := eventstore.After(r.events()[10].Position)
	if _, err := audit.NewExporter(&out, ledger, after).Export(context.Background(), r.memory, nil); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func lost(t *testing.T) []byte {
	t.Helper()
	l := wholeEvents(t)
	for i := range l {
		l[i].Position = eventstore.Position(i + 1)
	}
	return export(t, unreadable{l, 7})
}

func TestOpenExportRejectsOtherFiles(t *testing.T) {
	for name, data := range map[string]string{
		"nothing":           "",
		"another file":      "hello\n",
		"an unended line":   `{"writ_export":1,"ledger":"3f9c2ab41d6e4a70","after":0}`,
		"a version to come": `{"writ_export":2,"ledger":"3f9c2ab41d6e4a70","after":0}` + "\n",
		"a member more":     `{"writ_export":1,"ledger":"3f9c2ab41d6e4a70","after":0,"x":1}` + "\n",
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := audit.OpenExport(strings.NewReader(data), 0); err == nil {
				t.Error("it was taken for an export")
			}
		})
	}
}

// An export that is cut off anywhere and resumed equals an uninterrupted one.
func TestResumeExport(t *testing.T) {
	m := wholeRecord(t).memory
	whole := export(t, m)
	for cut := bytes.IndexByte(whole, '\n') + 1; cut < len(whole)-1; cut += 997 {
		var out bytes.Buffer
		x, good, err := audit.ResumeExport(bytes.NewReader(whole[:cut]), &out)
		if err != nil {
			t.Fatalf("cut at %d: %v", cut, err)
		}
		if _, err := x.Export(context.Background(), m, nil); err != nil {
			t.Fatalf("cut at %d: %v", cut, err)
		}
		if got := append(bytes.Clone(whole[:good]), out.Bytes()...); !bytes.Equal(got, whole) {
			t.Fatalf("cut at %d, good up to %d: the export differs", cut, good)
		}
	}
}

func TestResumeCompleteExport(t *testing.T) {
	l := wholeEvents(t)
	for _, n := range []int{20, len(l)} {
		before := export(t, l[:n])
		var out bytes.Buffer
		x, good, err := audit.ResumeExport(bytes.NewReader(before), &out)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := x.Export(context.Background(), l, nil); err != nil {
			t.Fatal(err)
		}
		if got := append(bytes.Clone(before[:good]), out.Bytes()...); !bytes.Equal(got, export(t, l)) {
			t.Errorf("whole with %d of %d events: the export differs from one of a single run", n, len(l))
		}
		damaged := bytes.Replace(before, []byte(`"revision":0`), []byte(`"revision":1`), 1)
		if _, _, err := audit.ResumeExport(bytes.NewReader(damaged), &out); err == nil {
			t.Error("an export that its manifest does not fit was resumed")
		}
	}
}

func TestResumeExportRejectsAnotherCopy(t *testing.T) {
	l := wholeEvents(t)
	whole := export(t, l)
	lines := bytes.SplitAfter(whole, []byte("\n"))
	restored := wholeEvents(t)[:20]
	went := wholeEvents(t)
	went[29].ID[0]++
	for name, store := range map[string]audit.Ledger{"shorter": restored, "gone another way": went} {
		x, _, err := audit.ResumeExport(bytes.NewReader(bytes.Join(lines[:31], nil)), io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := x.Export(context.Background(), store, nil); err == nil || !strings.Contains(err.Error(), "another copy") {
			t.Errorf("%s: got %v, want that it is another copy", name, err)
		}
	}
}

// A gap is not the newest event, wherever the export was cut off.
func TestResumeExportOfDamagedStore(t *testing.T) {
	l := wholeEvents(t)
	for i := range l {
		l[i].Position = eventstore.Position(i + 1)
	}
	for _, at := range []int{1, 7, len(l)} {
		store := unreadable{l, eventstore.Position(at)}
		whole := export(t, store)
		for cut, end := 0, len(whole)-1; ; {
			cut += bytes.IndexByte(whole[cut:], '\n') + 1
			if cut > end {
				break
			}
			var out bytes.Buffer
			x, _, err := audit.ResumeExport(bytes.NewReader(whole[:cut]), &out)
			if err != nil {
				t.Fatalf("damaged at %d, cut at %d: %v", at, cut, err)
			}
			if _, err := x.Export(context.Background(), store, nil); err != nil {
				t.Fatalf("damaged at %d, cut at %d: %v", at, cut, err)
			}
			if !bytes.Equal(out.Bytes(), whole[cut:]) {
				t.Errorf("damaged at %d, cut at %d: got\n%s\nwant\n%s", at, cut, &out, whole[cut:])
			}
		}
	}
}

func FuzzExport(f *testing.F) {
	whole := export(f, wholeRecord(f).memory)
	f.Add(whole)
	lines := bytes.SplitAfter(whole, []byte("\n"))
	f.Add(bytes.Join(lines[:3], nil))
	f.Add([]byte(`{"writ_export":1,"ledger":"3f9c2ab41d6e4a70","after":0}` + "\n" + `{"manifest":{}}` + "\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		src, err := audit.OpenExport(bytes.NewReader(data), 0)
		if err != nil {
			return
		}
		r, err := audit.Verify(context.Background(), src, audit.Options{})
		if err != nil || r == nil {
			t.Fatalf("got %v, want a report about whatever it is", err)
		}
		if r.Sound && !bytes.HasSuffix(data, []byte("}}\n")) {
			t.Error("an export without its manifest is called sound")
		}
		if _, err := op.Marshal(r); err != nil {
			t.Errorf("the report can't be shown: %v", err)
		}
	})
}

// Digests are over bytes, so a sound ledger would seem damaged.
func TestOpenExportNamesChangedEncoding(t *testing.T) {
	const export = `{"writ_export":1,"ledger":"5b15f34bd104e314","after":0}` + "\n"
	for how, c := range map[string]struct{ text, want string }{
		"by a formatter":       {strings.ReplaceAll(export, ",", ", "), "reformatted"},
		"by PowerShell":        {"\xff\xfe{\x00\"\x00\n\x00", "UTF-16"},
		"by gzip, and cut off": {"\x1f\x8b\x08\x00", "can't be unpacked"},
		"by zip":               {"PK\x03\x04", "unpack it first"},
	} {
		if _, err := audit.OpenExport(strings.NewReader(c.text), 0); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", how, err, c.want)
		}
	}
}

func TestLineEndsAreRestoredAtEveryLength(t *testing.T) {
	for length := 64<<10 - 3; length < 64<<10+3; length++ {
		line := strings.Repeat("x", length)
		written, err := audit.AsWritten(strings.NewReader(line + "\r\n \r\n" + line + "\r\n"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(written); err != nil || string(got) != line+"\n"+line+"\n" {
			t.Errorf("lines of %d bytes: got %d bytes, %v", length, len(got), err)
		}
	}
}

func TestFileThatIsNoExportIsNotReadToItsEnd(t *testing.T) {
	const header, size = `{"writ_export":1,"ledger":"3f9c2ab41d6e4a70","after":0}` + "\n", 6 << 20
	for name, c := range map[string]struct{ start, filler, want string }{
		"one long line": {"", "xx", "not a header"},
		"blank lines":   {"", "\r\n", "1000 blank lines"},
		"junk":          {header, "x\n", "1000 unreadable lines"},
	} {
		plain := []byte(c.start + strings.Repeat(c.filler, size/2))
		var packed bytes.Buffer
		z, _ := gzip.NewWriterLevel(&packed, gzip.NoCompression)
		_, _ = z.Write(plain)
		for _, data := range [][]byte{plain, packed.Bytes()} {
			file := bytes.NewReader(data)
			x, last := audit.OpenExport(file, 0)
			if last == nil {
				for _, err := range x.Events(t.Context(), eventstore.Filter{}) {
					last = err
				}
			}
			if last == nil || !strings.Contains(last.Error(), c.want) || file.Len() < size/2 {
				t.Errorf("%s: got %v with %d bytes left, want %q in the first half", name, last, file.Len(), c.want)
			}
		}
	}
}
