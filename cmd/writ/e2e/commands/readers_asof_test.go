//go:build slow || long

package commands_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/people"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func commands(c *console.Console) []*cobra.Command {
	return slices.Concat(ops.Commands(c), approvals.Commands(c), people.Commands(c), admin.Commands(c))
}

func want(t *testing.T, code int, text string, args ...string) string {
	t.Helper()
	got, said := writtest.Run(t, commands, args...)
	if got != code || !strings.Contains(said, text) {
		t.Fatalf("writ %s: got exit code %d and\n%s\nwant %d and %q", strings.Join(args, " "), got, said, code, text)
	}
	return said
}

const sample = "../../../../projections/audit/testdata/export.ndjson"

const ledgerID = "3f9c2ab41d6e4a70"

// linesOf returns the lines of an export with events such as "alarms 09:00", on 1 May 2020. Their positions are 10, 20 and so
// on, and their recorded_at is wrong. The stream shop is another program's.
func linesOf(t *testing.T, events ...string) (lines []string) {
	t.Helper()
	tails := make(map[string]op.Tail)
	for i, event := range events {
		stream, clock, dated := strings.Cut(event, " ")
		data := "{}"
		if dated {
			data = `{"at":"2020-05-01T` + clock + `:00Z"}`
		}
		rec, tail, err := tails[stream].Seal(ledgerID, stream, stream, "Noted", []byte(data))
		sitetest.NoError(t, err)
		if tails[stream] = tail; stream == "shop" {
			rec.Metadata = []byte("{}")
		}
		lines = append(lines, lineOf(t, i, stream, rec))
	}
	return lines
}

func lineOf(t *testing.T, i int, stream string, rec op.Record) string {
	t.Helper()
	line, err := json.Marshal(map[string]any{
		"position": 10 * (i + 1), "stream": stream, "revision": rec.Revision, "id": rec.ID.String(), "type": rec.Type,
		"recorded_at": time.Date(1999, 1, 1-i, 0, 0, 0, 0, time.UTC), "data": rec.Data, "metadata": rec.Metadata,
	})
	sitetest.NoError(t, err)
	return string(line) + "\n"
}

// exportOf adds the header and a matching manifest.
func exportOf(lines ...string) string {
	text := `{"writ_export":1,"ledger":"` + ledgerID + `","after":0}` + "\n" + strings.Join(lines, "")
	last := regexp.MustCompile(`"position":(\d+)`).FindStringSubmatch(lines[len(lines)-1])[1]
	return fmt.Sprintf(`%s{"manifest":{"ledger":%q,"after":0,"events":%d,"last_position":%s,"unreadable":0,"sha256":"%x"}}`+"\n",
		text, ledgerID, len(lines), last, sha256.Sum256([]byte(text)))
}

func TestWrongFilterIsQuoted(t *testing.T) {
	want(t, 1, `(got "bogus")`, "applied", "--export", sample, "--state", "bogus")
}

func TestMomentIsChosenByTimesThatTheChainCovers(t *testing.T) {
	usual := []string{"alarms 09:00", "alarms 10:00", "alarms 11:00"}
	for name, tt := range map[string]struct {
		events        []string
		asOf          string
		position      int
		time, warning string
	}{
		"between events":    {usual, "2020-05-01 10:30", 20, "10:30", ""},
		"at an event":       {usual, "2020-05-01T10:00:00Z", 20, "10:00", ""},
		"with an offset":    {usual, "2020-05-01 10:30+01:00", 10, "09:30", ""},
		"by position":       {usual, "position:25", 20, "10:00", ""},
		"without a time":    {usual, "", 30, "11:00", ""},
		"after the end":     {usual, "2020-05-01 12:00", 30, "12:00", "the export ends at"},
		"undated event":     {[]string{"alarms 09:00", "alarms"}, "", 20, "09:00", ""},
		"unsealed events":   {[]string{"alarms 09:00", "shop 23:00", "store 23:00", "alarms 10:00"}, "2020-05-01 10:00", 40, "10:00", ""},
		"clock set back":    {[]string{"alarms 09:00", "alarms 23:00", "alarms 10:00"}, "2020-05-01 10:30", 10, "10:30", "position:30"},
		"lost in a restore": {[]string{"alarms 09:00", "alarms 11:00", "ledger 12:00"}, "2020-05-01 10:00", 10, "10:00", "restored"},
		"before that loss":  {[]string{"alarms 09:00", "seals 11:00", "ledger 12:00"}, "2020-05-01 10:00", 10, "10:00", ""},
	} {
		t.Run(name, func(t *testing.T) {
			args := []string{"bin", "--export", writtest.File(t, "export", exportOf(linesOf(t, tt.events...)...))}
			if tt.asOf != "" {
				args = append(args, "--as-of", tt.asOf)
			}
			said := want(t, 0, tt.warning, args...)
			header := fmt.Sprintf(`^As of 2020-05-01 %s:00 UTC.*: position %d of ledger (?s).*Only the running service`, tt.time, tt.position)
			if !regexp.MustCompile(header).MatchString(said) || strings.Contains(said, "Warning") != (tt.warning != "") {
				t.Errorf("got\n%s\nwant %s, and the warning %q", said, header, tt.warning)
			}
		})
	}
}

func TestDamagedExportGivesNoAnswer(t *testing.T) {
	lines := linesOf(t, "alarms 09:00", "alarms 10:00", "seals 10:30", "alarms 11:00")
	whole := exportOf(lines...)
	for name, export := range map[string]string{
		"event removed":     exportOf(lines[0], lines[2], lines[3]),
		"time changed":      exportOf(lines[0], linesOf(t, "alarms 09:00", "alarms 23:00")[1], lines[2], lines[3]),
		"chain removed":     exportOf(regexp.MustCompile(`"metadata":"[^"]*"`).ReplaceAllString(lines[0], `"metadata":""`)),
		"lines swapped":     exportOf(lines[0], lines[2], lines[1], lines[3]),
		"stream removed":    strings.Replace(whole, lines[2], "", 1),
		"line is not JSON":  strings.Replace(whole, lines[2], "?\n", 1),
		"cut after the end": whole[:len(whole)-20],
	} {
		t.Run(name, func(t *testing.T) {
			said := want(t, console.ExitUnsound, "NOT SOUND", "bin", "--export", writtest.File(t, "export", export), "--as-of", "2020-05-01 10:15")
			if strings.Contains(said, "recycle bin") {
				t.Errorf("it answers: %s", said)
			}
		})
	}
}

func TestAsOfRejectsImpossibleMomentsAndLeavesNoFiles(t *testing.T) {
	export, temporary := writtest.File(t, "export", exportOf(linesOf(t, "alarms 09:00")...)), t.TempDir()
	t.Setenv("TMPDIR", temporary)
	for asOf, tt := range map[string]struct {
		code int
		text string
	}{
		"": {2, "empty"}, "01/05/2020": {2, "not a time"}, "20200501": {2, "not a time"}, "position:0": {2, "not a time"},
		"2999-01-01": {2, "future"}, "2020-04-30": {1, "begins at"}, "position:11": {1, "ends at position 10"}, "7d": {0, "position 10"},
	} {
		want(t, tt.code, tt.text, "applied", "--export", export, "--as-of", asOf)
	}
	if left, _ := filepath.Glob(filepath.Join(temporary, "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestMissingExportNamesTheFlag(t *testing.T) {
	want(t, 1, "--export: ", "bin", "--export", filepath.Join(t.TempDir(), "missing"))
}

func TestSlowReplayShowsProgress(t *testing.T) {
	slowly := func(c *console.Console) []*cobra.Command {
		var minutes atomic.Int64
		c.Now = func() time.Time { return time.Date(2030, 1, 1, 0, int(minutes.Add(1)), 0, 0, time.UTC) }
		return commands(c)
	}
	export := writtest.File(t, "export", exportOf(linesOf(t, slices.Repeat([]string{"alarms 09:00"}, audit.ProgressEvery)...)...))
	for flag, shows := range map[string]bool{"--json=false": true, "--json": false} {
		code, said := writtest.Run(t, slowly, flag, "bin", "--export", export, "--as-of", "2020-05-02")
		if code != 0 || strings.Contains(said, "events checked") != shows {
			t.Errorf("%s: got exit code %d and\n%s", flag, code, said)
		}
	}
}

func TestSavedExportAnswersOrNamesTheCause(t *testing.T) {
	forms := writtest.SavedAs(exportOf(linesOf(t, "alarms 09:00")...))
	forms["in a ZIP file"] = "PK\x03\x04\x14\x00"
	for how, text := range forms {
		_, said := writtest.Run(t, commands, "bin", "--export", writtest.File(t, "export", text))
		if !regexp.MustCompile("bin is empty|copy it again|unpack it").MatchString(said) {
			t.Errorf("%s: %s", how, said)
		}
	}
}

func TestRecoveryQueueOfAnExport(t *testing.T) {
	data, err := os.ReadFile(sample)
	sitetest.NoError(t, err)
	for line := range bytes.Lines(data) {
		var e struct {
			Position     int
			Stream, Type string
		}
		if sitetest.NoError(t, json.Unmarshal(line, &e)); e.Type == op.TypeLaunching {
			id := strings.TrimPrefix(e.Stream, op.StreamPrefix)[:8]
			want(t, 0, "(0s)", "recovery", "show", id, "--export", sample, "--as-of", fmt.Sprint("position:", e.Position))
			want(t, 1, "no op in flight", "recovery", "show", id, "--export", sample)
			return
		}
	}
	t.Fatal("the sample has no launch")
}

func TestBinOfAnExportListsDisksThatWereLeftBehind(t *testing.T) {
	data, err := os.ReadFile(sample)
	sitetest.NoError(t, err)
	var lines []string
	var tail op.Tail
	for line := range strings.Lines(string(data)) { // the sample's first op, with a disk that stays
		var e struct {
			Stream, Type string
			Data         []byte
		}
		if sitetest.NoError(t, json.Unmarshal([]byte(line), &e)); !strings.HasPrefix(e.Stream, op.StreamPrefix) || len(lines) == 4 {
			continue
		}
		e.Data = bytes.Replace(e.Data, []byte(`"exit_status"`), []byte(`"residue":["tank:vm-105-disk-1"],"exit_status"`), 1)
		var rec op.Record
		rec, tail, err = tail.Seal(ledgerID, e.Stream, strings.TrimPrefix(e.Stream, op.StreamPrefix), e.Type, e.Data)
		sitetest.NoError(t, err)
		lines = append(lines, lineOf(t, len(lines), e.Stream, rec))
	}
	want(t, 0, "Left behind: tank:vm-105-disk-1", "bin", "--export", writtest.File(t, "export", exportOf(lines...)))
}

func TestStatusOfThePastNeedsAnOrderAndCannotWait(t *testing.T) {
	want(t, 2, "need the id", "status", "--export", sample)
	want(t, 2, "--wait", "status", "3d94c60d", "--export", sample, "--wait", "end")
}

// A pipeWatcher fails if temporary files exist at a write. If the reader had closed the pipe, the process would end there.
type pipeWatcher struct {
	io.Writer

	t *testing.T
}

func (p pipeWatcher) Write(text []byte) (int, error) {
	if left, _ := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "writ-past-*")); len(left) > 0 {
		p.t.Errorf("a closed pipe would leave %s behind", left)
	}
	return p.Writer.Write(text)
}

func TestClosedPipeLeavesNoFiles(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	watched := func(c *console.Console) []*cobra.Command {
		c.Out = pipeWatcher{c.Out, t}
		return commands(c)
	}
	export := writtest.File(t, "export", exportOf(linesOf(t, "alarms 09:00")...))
	if _, said := writtest.Run(t, watched, "bin", "--export", export); !strings.Contains(said, "bin is empty") {
		t.Errorf("got %s", said)
	}
}
