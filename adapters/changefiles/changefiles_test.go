package changefiles_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
)

var noon = time.Date(2026, 12, 23, 12, 0, 0, 0, time.UTC)

const day = 24 * time.Hour

// A record is a folder with a recorder and its clock.
type record struct {
	*changefiles.Recorder

	dir string
	now atomic.Int64 // nanoseconds after noon
	log strings.Builder
	changefiles.Options
}

func open(t testing.TB) *record {
	t.Helper()
	r := &record{dir: filepath.Join(t.TempDir(), "changes")}
	r.Options = changefiles.Options{
		Instance: "one", Keep: 30 * day, Now: clocktest.Ticking(func() time.Time {
			return noon.Add(time.Duration(r.now.Load()))
		}), Log: slog.New(slog.NewTextHandler(&r.log, nil)),
	}
	r.Recorder = changefiles.Open(r.dir, r.Options)
	t.Cleanup(func() { r.Close() })
	return r
}

func (r *record) reopen() {
	r.Close()
	r.Recorder = changefiles.Open(r.dir, r.Options)
}

// begin records a call for a guest.
func (r *record) begin(t testing.TB, vmid int) (ended func(change.Result)) {
	t.Helper()
	memory := "4096"
	ended, err := r.Begin(t.Context(), change.Call{
		User: "root@pam", Token: "ci", Client: "terraform", Address: "192.0.2.7",
		Method: "PUT", Path: fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid),
		Params: []change.Param{{Name: "memory", Value: &memory}, {Name: "cipassword"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return ended
}

// list returns all pages as "path outcome".
func (r *record) list(t testing.TB, q change.Query) (all []string) {
	t.Helper()
	for {
		page, err := r.List(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range page.Changes {
			if c.Gap != nil {
				all = append(all, fmt.Sprintf("gap of %d", c.Gap.Missed))
				continue
			}
			all = append(all, fmt.Sprintf("%s %s", strings.Split(c.Path, "/")[4], c.Outcome))
		}
		if page.Next == 0 {
			return all
		}
		q.After = page.Next
	}
}

func (r *record) text(t testing.TB) string {
	t.Helper()
	var text strings.Builder
	if err := r.Copy(t.Context(), &text); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// altered returns the number of altered lines that an audit finds.
func (r *record) altered(t testing.TB) int {
	t.Helper()
	report := audit.Report{FindingsByKind: make(map[audit.Kind]int)}
	if err := report.AddChanges(t.Context(), r.Copy); err != nil {
		t.Fatal(err)
	}
	return report.FindingsByKind[audit.ChangesAltered]
}

func expect(t testing.TB, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

// People read the files with jq.
func TestMembersOfALineAreAtItsTop(t *testing.T) {
	r := open(t)
	r.begin(t, 100)(change.Result{Status: 200})
	r.Close()
	text, err := os.ReadFile(filepath.Join(r.dir, "2026-12-23.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	for _, member := range []string{`"kind":"call"`, `,"user":"root@pam"`, `,"path":"/nodes/pve1/qemu/100/config"`, `,"status":200`} {
		if !strings.Contains(string(text), member) {
			t.Errorf("no %s in\n%s", member, text)
		}
	}
	if strings.Contains(string(text), "null") {
		t.Errorf("empty members in\n%s", text)
	}
}

func TestCallWithoutResultIsUnknown(t *testing.T) {
	r := open(t)
	r.begin(t, 100)(change.Result{Status: 200})
	refused := r.begin(t, 101)
	refused(change.Result{Status: 403})
	refused(change.Result{}) // only the first result counts
	r.begin(t, 102)(change.Result{Status: change.NoAnswer})
	crashed := r.begin(t, 103)
	expect(t, "before the crash", r.list(t, change.Query{Limit: 10}), []string{"103 running", "102 unknown", "101 failed", "100 done"})
	r.reopen()
	crashed(change.Result{}) // the old recorder is closed
	expect(t, "after the crash", r.list(t, change.Query{Limit: 10}), []string{"103 unknown", "102 unknown", "101 failed", "100 done"})
	expect(t, "unknown", r.list(t, change.Query{Limit: 1, Outcomes: []change.Outcome{change.Unknown}}),
		[]string{"103 unknown", "102 unknown"})
}

// A client that disconnects early is no reason for an alarm.
func TestCanceledCallIsRecorded(t *testing.T) {
	r := open(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 {
		if _, err := r.Begin(ctx, change.Call{Path: "/nodes/pve1/qemu/100/config"}); err != nil {
			t.Fatal(err)
		}
	}
	if got := r.list(t, change.Query{Limit: 99}); len(got) != 20 || r.log.String() != "" {
		t.Errorf("got %q and the log %q", got, r.log.String())
	}
}

// Results can be recorded long after their calls, on another page or day.
func TestPagesFindResults(t *testing.T) {
	r := open(t)
	slow := r.begin(t, 100)
	for vmid := range 5 {
		ended := r.begin(t, 101+vmid)
		r.begin(t, 200)(change.Result{Status: 200})
		ended(change.Result{Status: 500})
	}
	r.now.Add(int64(1 * day))
	slow(change.Result{Status: 200})
	r.begin(t, 300)
	want := []string{
		"300 running", "200 done", "105 failed", "200 done", "104 failed", "200 done",
		"103 failed", "200 done", "102 failed", "200 done", "101 failed", "100 done",
	}
	for limit := 1; limit < 14; limit++ {
		expect(t, fmt.Sprint("pages of ", limit), r.list(t, change.Query{Limit: limit}), want)
	}
	expect(t, "one guest", r.list(t, change.Query{Limit: 1, VMID: 104}), []string{"104 failed"})
	expect(t, "one token", r.list(t, change.Query{Limit: 20, Person: "root@pam!ci", Until: noon.Add(time.Hour)}), want[1:])
	expect(t, "a value", r.list(t, change.Query{Limit: 20, Search: "PUT /nodes/pve1/qemu/104"}), []string{"104 failed"})
	expect(t, "the first day", r.list(t, change.Query{Limit: 5, Until: noon.Add(time.Hour)}), want[1:])
	expect(t, "the second day", r.list(t, change.Query{Limit: 5, From: noon.Add(time.Hour)}), want[:1])
	r.begin(t, 106)(change.Result{Status: 200, Task: "UPID:pve1:0000B346"})
	expect(t, "one task", r.list(t, change.Query{Limit: 1, Search: "upid:PVE1:0000b3"}), []string{"106 started"})
}

func TestLongLinesMakeShortPages(t *testing.T) {
	slowtest.OnlyInCI(t)
	r := open(t)
	long := strings.Repeat("x", 1000)
	params := slices.Repeat([]change.Param{{Name: "name", Value: &long}}, 800)
	for range 20 {
		if _, err := r.Begin(t.Context(), change.Call{Path: "/nodes/pve1/qemu/105/config", Params: params}); err != nil {
			t.Fatal(err)
		}
	}
	page, err := r.List(t.Context(), change.Query{Limit: 9, Outcomes: []change.Outcome{change.Failed}})
	if err != nil || page.Next == 0 {
		t.Errorf("a page examined 16 MB: %+v, %v", page, err)
	}
	expect(t, "all pages", r.list(t, change.Query{Limit: 9, Outcomes: []change.Outcome{change.Running}}),
		slices.Repeat([]string{"105 running"}, 20))
}

func TestIncompleteLineIsKept(t *testing.T) {
	r := open(t)
	r.begin(t, 100)(change.Result{Status: 200})
	r.Close()
	path := filepath.Join(r.dir, "2026-12-23.jsonl")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	last := strings.LastIndex(strings.TrimSpace(string(whole)), "\n") + 1
	for cut := last + 1; cut < len(whole); cut += 20 {
		if err := os.WriteFile(path, append(whole[:cut:cut], make([]byte, cut%3<<20)...), 0o600); err != nil {
			t.Fatal(err)
		}
		r.reopen()
		r.begin(t, 101)(change.Result{Status: 200})
		r.Close()
		var torn change.Entry
		if err := json.Unmarshal([]byte(strings.Split(r.text(t), "\n")[2]),
			&torn); err != nil || torn.Kind != change.Torn || torn.Text != string(whole[last:cut]) {
			t.Errorf("cut at %d: %+v, %v", cut, torn, err)
		}
		if n := r.altered(t); n > 0 {
			t.Errorf("cut at %d: an audit finds %d altered lines", cut, n)
		}
		expect(t, "changes", r.list(t, change.Query{Limit: 9}), []string{"101 done", "100 unknown"})
	}
}

func TestChangedLinesShow(t *testing.T) {
	r := open(t)
	r.begin(t, 100)(change.Result{Status: 200})
	r.list(t, change.Query{Limit: 1}) // waits for the result
	r.now.Add(int64(1 * day))
	r.begin(t, 101)(change.Result{Status: 200})
	r.Close()
	path := filepath.Join(r.dir, "2026-12-23.jsonl")
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.SplitAfter(string(whole), "\n")
	for what, text := range map[string]string{
		"edited":       strings.Replace(string(whole), "4096", "8192", 1),
		"removed":      lines[0] + lines[2],
		"last removed": lines[0] + lines[1],
		"not JSON":     lines[0] + "x" + lines[1] + lines[2],
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if r.altered(t) == 0 {
			t.Errorf("%s: an audit finds nothing", what)
		}
	}
}

func TestFullDiskLeavesGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := open(t)
		r.Close()
		var full atomic.Bool
		errFull := errors.New("the disk is full")
		r.CheckSpace = func(uint64) error {
			if full.Load() {
				return errFull
			}
			return nil
		}
		r.reopen()
		ended := r.begin(t, 100)
		full.Store(true)
		ended(change.Result{Status: 200}) // is recorded later
		r.begin(t, 101)(change.Result{Status: 200})
		r.now.Add(int64(time.Minute))
		r.begin(t, 102)(change.Result{Status: 200})
		if got := r.log.String(); strings.Count(got, "ALARM: ") != 1 {
			t.Errorf("log: %s", got)
		}
		full.Store(false)
		clocktest.Pass(11 * time.Second) // without another call
		expect(t, "changes", r.list(t, change.Query{Limit: 9}), []string{"gap of 2", "100 done"})
		page, err := r.List(t.Context(), change.Query{Limit: 1})
		gap := page.Changes[0].Gap
		if err != nil || !gap.From.Round(time.Second).Equal(noon) || !gap.Until.Round(time.Second).Equal(noon.Add(time.Minute)) {
			t.Errorf("gap: %+v, %v", gap, err)
		}
		full.Store(true)
		r.begin(t, 103)
		r.reopen()
		expect(t, "after a restart", r.list(t, change.Query{Limit: 9}), []string{"gap of 1", "gap of 2", "100 done"})
		r.Required = true
		r.reopen()
		full.Store(true)
		if _, err := r.Begin(t.Context(), change.Call{}); !errors.Is(err, errFull) {
			t.Errorf("required: %v", err)
		}
	})
}

func TestRemovedFileShows(t *testing.T) {
	r := open(t)
	r.begin(t, 100)(change.Result{Status: 200})
	r.list(t, change.Query{Limit: 1}) // waits for the result
	r.now.Add(int64(1 * day))
	for range 5 {
		r.begin(t, 101)(change.Result{Status: 200})
	}
	r.list(t, change.Query{Limit: 1})
	sent := r.End()
	if err := os.Remove(filepath.Join(r.dir, "2026-12-24.jsonl")); err != nil {
		t.Fatal(err)
	}
	r.begin(t, 102)(change.Result{Status: 200})
	r.begin(t, 103)(change.Result{Status: 200})
	expect(t, "changes", r.list(t, change.Query{Limit: 9}), []string{"103 done", "gap of 1", "100 done"})
	if r.altered(t) == 0 {
		t.Error("an audit doesn't find that lines are missing")
	}
	ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
	defer stop()
	for l, err := range r.Follow(ctx, sent) {
		if err != nil || l.Gap == nil {
			t.Errorf("a follower got %+v, %v; want the gap", l, err)
		}
		break
	}
	r.Close()
	if got := r.log.String(); strings.Count(got, "ALARM: ") != 1 {
		t.Errorf("log: %s", got)
	}
}

func TestOldDaysAreDeleted(t *testing.T) {
	slowtest.OnlyInCI(t)
	r := open(t)
	var all []string
	for n := range 31 {
		r.now.Store(int64(n) * int64(day))
		r.begin(t, 100+n)
		all = append([]string{fmt.Sprint(100+n, " running")}, all...)
	}
	expect(t, "after 30 days", r.list(t, change.Query{Limit: 99}), all)
	r.now.Add(int64(1 * day))
	r.begin(t, 131)
	all = append([]string{"131 running"}, all[:30]...)
	expect(t, "after 31 days", r.list(t, change.Query{Limit: 99}), all)
	for range 20 { // the machine's host and a time server disagree, and both set the clock
		for _, ahead := range []time.Duration{999 * day, -999 * day} {
			r.now.Add(int64(ahead))
			r.begin(t, 999)
			r.list(t, change.Query{Limit: 1}) // without a change
		}
	}
	if got := r.list(t, change.Query{Limit: 99}); !slices.Contains(got, "103 running") {
		t.Errorf("after two clocks disagreed: %q", got)
	}
	r.now.Add(int64(5 * day)) // the machine was suspended
	for range 31 {
		r.list(t, change.Query{Limit: 1}) // without a change
		r.now.Add(int64(1 * day))
	}
	expect(t, "after 31 days without changes", r.list(t, change.Query{Limit: 99}), nil)
}

// wantDated checks that people find changes in the files of their day. Right after midnight, the clock can be set back.
func (r *record) wantDated(t *testing.T) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(r.dir, "*.jsonl"))
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			var e change.Entry
			if err := json.Unmarshal([]byte(line), &e); err != nil {
				t.Fatal(err)
			}
			name := filepath.Base(file)[:len(time.DateOnly)]
			if name != e.At.Format(time.DateOnly) && name != e.At.Add(day).Format(time.DateOnly) {
				t.Errorf("%s has a line of %s", file, e.At)
			}
		}
	}
}

// Lists and collectors must not miss a change while a clock is wrong, or later.
func TestWrongClockHidesNothing(t *testing.T) {
	slowtest.OnlyInCI(t)
	const years, epoch = 365, -20810
	for name, days := range map[string][]int{ // of each change
		"ahead for a moment":      {0, 1, 70 * years, 1, 2, 3, 4},
		"ahead past a midnight":   {0, 1, 70 * years, 70*years + 1, 1, 2, 3, 4},
		"ahead at first":          {70 * years, 0, 1, 2, 3, 4},
		"ahead by a day at first": {1, 0, 1, 2, 3},
		"at the epoch at first":   {epoch, epoch, 0, 1, 2, 3},
		"ahead by a week":         {0, 7, 8, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20},
		"behind for a moment":     {0, 1, -50 * years, 1, 2, 3, 4, 5, 6, 7, 8},
		"behind past a midnight":  {0, 1, -50 * years, 1 - 50*years, 2, 3, 4, 5, 6, 7, 8},
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, restarts %t", name, restarts), func(t *testing.T) {
				r := open(t)
				at := func(i int) time.Time { return noon.Add(time.Duration(days[i]) * day) }
				var ends []change.Position
				var want []string
				for i := range days {
					r.now.Store(int64(at(i).Sub(noon)))
					if restarts {
						r.reopen()
					}
					r.begin(t, 100+i)
					want = append([]string{fmt.Sprint(100+i, " running")}, want...)
					r.list(t, change.Query{Limit: 1}) // waits until it is written
					ends = append(ends, r.End())
				}
				if restarts {
					r.reopen()
					for i := range want {
						want[i] = strings.Replace(want[i], "running", "unknown", 1)
					}
				}
				expect(t, "all changes", r.list(t, change.Query{Limit: 99}), want)
				ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
				defer stop()
				for i := range days {
					got := r.list(t, change.Query{Limit: 99, From: at(i).Add(-time.Minute), Until: at(i).Add(time.Minute)})
					if !slices.Contains(got, want[len(want)-1-i]) {
						t.Errorf("day %d: got %q without %q", days[i], got, want[len(want)-1-i])
					}
					if i == 0 {
						continue
					}
					for l, err := range r.Follow(ctx, ends[i-1]) {
						if err != nil {
							t.Fatal(err)
						}
						if l.Call != nil {
							if !l.Call.Concerns(100 + i) {
								t.Errorf("a follower got %+v after change %d", l.Call, i-1)
							}
							break
						}
					}
				}
				if n := r.altered(t); n > 0 {
					t.Errorf("an audit finds %d altered lines", n)
				}
				r.wantDated(t)
			})
		}
	}
}

func TestFollowSeesEveryLine(t *testing.T) {
	r := open(t)
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		for vmid := range 200 {
			if vmid == 100 {
				r.now.Add(int64(1 * day))
			}
			r.begin(t, 100+vmid)(change.Result{Status: 200})
		}
	}()
	calls := 0
	from := change.Position(0)
	for calls < 200 { // each follower goes on where the last one ended
		for l, err := range r.Follow(ctx, from) {
			if err != nil {
				t.Fatal(err)
			}
			from = l.Next
			if l.Call != nil {
				calls++
				break
			}
		}
	}
	stop()
}

func TestFollowReportsThatItHasCaughtUp(t *testing.T) {
	r := open(t)
	r.begin(t, 100)
	ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
	defer stop()
	var got []string
	for l, err := range r.Follow(ctx, 0) {
		switch {
		case err != nil:
			t.Fatal(err)
		case !l.CaughtUp:
			got = append(got, string(l.Kind))
			continue
		case l.Next != r.End():
			t.Errorf("caught up at %d, want %d", l.Next, r.End())
		}
		if got = append(got, "caught up"); len(got) > 3 {
			break
		}
		r.begin(t, 101)
	}
	expect(t, "a follower", got, []string{"start", "call", "caught up", "call", "caught up"})
}

// Concurrent calls share a sync.
func BenchmarkBegin(b *testing.B) {
	r := open(b)
	b.SetParallelism(32)
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			r.begin(b, 100)(change.Result{Status: 200})
		}
	})
}

// BenchmarkList reads pages of records with so many changes. With -benchtime 1x it shows the first read.
func BenchmarkList(b *testing.B) {
	for _, n := range []int{100_000} {
		r := open(b)
		done := make(chan struct{}, 64)
		for i := range n {
			if i%(n/100) == 0 {
				r.now.Add(int64(6 * time.Hour))
			}
			done <- struct{}{}
			go func() { r.begin(b, 100+i%1000)(change.Result{Status: 200}); <-done }()
		}
		for name, q := range map[string]change.Query{
			"newest": {Limit: 100}, "one guest": {Limit: 100, VMID: 250}, "none": {Limit: 100, Person: "mallory"},
		} {
			b.Run(fmt.Sprintf("%d/%s", n, name), func(b *testing.B) {
				for b.Loop() {
					if _, err := r.List(b.Context(), q); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
