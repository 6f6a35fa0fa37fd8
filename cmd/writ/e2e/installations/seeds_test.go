//go:build slow || long

// Package installations plays random histories of whole installations, and judges them by the laws of docs/robustness.md.
//
//	go test -tags slow ./cmd/writ/e2e/installations          plays a few seeds
//	go test -tags slow ./cmd/writ/e2e/installations -v -first 7 -seeds 1 -tell    prints a story, with all that people were told
//	go test -tags slow ./cmd/writ/e2e/installations -v -first 5000 -for 1h -timeout 2h
//
// writ setup makes each installation, and service.Start runs it with its real intervals in a synctest bubble. Only the network,
// the cluster, the shared database and a full disk are simulated. People run the real commands, and tools call the gateway
// (steps_test.go). The judge (judge_test.go) never reads the ledger. It works out what may and must happen from what people did and
// were shown, and compares that with the host and with what writ says. excuses_test.go lists what it lets pass.
//
// # Known limits
//
//   - A seed fixes the steps, but not the order of goroutines. Package simulation covers races and lost messages.
//   - Guests wait for minutes, because every simulated second costs time. So the notice period is always the whole wait.
//   - The judge asks writ which instance leads, and fails if none does without a cause.
//   - A start may load an edit that allows more, or not. The judge reads which it did, and package gate tests that decision.
//   - The shared database never loses events.
package installations

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/disktest"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/internal/socketdir"
)

var (
	first    = flag.Uint64("first", 1, "the first seed")
	seeds    = flag.Uint64("seeds", 0, "how many seeds to play")
	duration = flag.Duration("for", 0, "play new seeds for this long")
	shrinks  = flag.Bool("shrink", true, "shrink a failing history")
	tell     = flag.Bool("tell", false, "print each story, with the output of commands, notices and the service's warnings")
	replay   = flag.String("history", "", "play these steps, as a failure prints them")
	verdict  = flag.String("verdict", "", "play -history in this process, and write the result to this file")
)

// seedsInCI take less than a minute.
const seedsInCI = 8

func TestMain(m *testing.M) {
	machinetest.Isolate()
	os.Exit(m.Run())
}

func TestLawsHoldInRandomHistories(t *testing.T) {
	count := *seeds
	if count == 0 && *duration == 0 {
		count = seedsInCI
	}
	var played uint64
	var steps, destroys int
	taken, worked, excused := map[string]bool{}, map[string]bool{}, map[excuse]int{}
	for began := time.Now(); played < count || time.Since(began) < *duration; played++ {
		seed := *first + played
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := randomHistory(seed)
			r := check(t, h, *shrinks)
			for i, s := range h.steps {
				taken[s.kind] = taken[s.kind] || !slices.Contains(r.Skipped, i)
			}
			for command, ok := range r.Worked {
				worked[command] = worked[command] || ok
			}
			for e := range r.Excuses {
				excused[e]++
			}
			steps, destroys = steps+r.Steps, destroys+r.Destroys
		})
	}
	t.Logf("%d histories with %d steps and %d destroys", played, steps, destroys)
	for _, e := range slices.Sorted(maps.Keys(excused)) {
		t.Logf("%d had the excuse that %s", excused[e], excuses[e].limit)
	}
	for _, k := range kinds {
		if played >= 500 && !taken[k.name] {
			t.Errorf("the step %s was never possible", k.name)
		}
	}
	for command, ok := range worked {
		if played >= 500 && !ok {
			t.Errorf("writ %s has never succeeded, so its step tests nothing", command)
		}
	}
	if played >= seedsInCI && destroys == 0 {
		t.Error("no guest was destroyed, so these histories prove nothing")
	}
}

// TestReplay plays the steps of -history.
func TestReplay(t *testing.T) {
	if *replay == "" {
		t.Skip("give -history")
	}
	h := parseHistory(t, *replay)
	if *verdict == "" {
		check(t, h, *shrinks)
		return
	}
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		w := newWorld(t, h.instances, h.release())
		w.fillable = disk
		w.play(h.steps)
		data, err := json.Marshal(w.result)
		w.must(err)
		w.must(os.WriteFile(*verdict, data, 0o600))
	})
}

// A result is what happened in a history.
type result struct {
	Story           []string
	Breaches        []breach
	Skipped         []int // the indexes of the steps that weren't possible
	Excuses         map[excuse]bool
	Worked          map[string]bool // whether each command that people ran has ever succeeded
	Steps, Destroys int
}

// A breach is a broken rule of a law.
type breach struct {
	Rule string
	Step int // its index
}

// check plays a history, and fails if it breaks a law.
func check(t *testing.T, h history, shrinks bool) result {
	t.Helper()
	whole := playApart(t, h)
	t.Logf("%d steps, %d destroys, %d breaches", whole.Steps, whole.Destroys, len(whole.Breaches))
	if len(whole.Breaches) == 0 {
		if *tell {
			t.Log("\n" + strings.Join(whole.Story, "\n"))
		}
		return whole
	}
	r := whole
	if shrinks {
		h, r = shrink(h, r, func(h history) result { return playApart(t, h) })
	}
	t.Errorf("%s\n%s\nTo play it again: go test -tags slow ./cmd/writ/e2e/installations -run Replay -tell -shrink=false -history '%s'",
		whole.Breaches[0].Rule, strings.Join(r.Story, "\n"), h)
	return whole
}

// playApart plays a history in a process of its own. Commands read the environment, and Pebble's pools can't serve two bubbles.
func playApart(t *testing.T, h history) (r result) {
	t.Helper()
	dir, err := socketdir.Make()
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // it is temporary
	file := filepath.Join(dir, "verdict")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestReplay$", "-test.timeout=5m",
		"-history="+h.String(), "-verdict="+file, fmt.Sprint("-tell=", *tell))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", "TMPDIR="+dir) // a crash leaves no files behind
	out, failed := cmd.CombinedOutput()
	data, _ := os.ReadFile(file)
	if err := json.Unmarshal(data, &r); err != nil || failed != nil {
		t.Fatalf("history '%s' did not end: %v\n%s", h, failed, bytes.TrimSpace(out))
	}
	return r
}

// shrink removes steps as long as the history breaks the same rule.
func shrink(h history, r result, play func(history) result) (history, result) {
	broken := r.Breaches[0]
	try := func(steps []step) bool {
		shorter := history{h.instances, steps}
		got := play(shorter)
		same := slices.ContainsFunc(got.Breaches, func(b breach) bool { return b.Rule == broken.Rule })
		if same {
			h, r = shorter, got
		}
		return same
	}
	var taken []step
	for i, s := range h.steps {
		if i <= broken.Step && !slices.Contains(r.Skipped, i) {
			taken = append(taken, s)
		}
	}
	try(taken)
	for size := max(1, len(h.steps)/3); size > 0; size /= 2 {
		for end := len(h.steps); end > 0; end -= size {
			try(slices.Delete(slices.Clone(h.steps), max(0, end-size), end))
		}
	}
	return h, r
}

func TestShrinkKeepsOnlyTheStepsThatMatter(t *testing.T) {
	play := func(h history) result {
		if slices.Contains(h.steps, step{"freeze", 2}) && slices.Contains(h.steps, step{"roll-back", 5}) {
			return result{Breaches: []breach{{Rule: "lost", Step: len(h.steps)}}}
		}
		return result{Breaches: []breach{{Rule: "another"}}}
	}
	h := parseHistory(t, "1 wait:1 freeze:2 remove:3 keep:4 roll-back:5 wait:6 wait:7")
	if got, _ := shrink(h, play(h), play); got.String() != "1 freeze:2 roll-back:5" {
		t.Errorf("got %s", got)
	}
}
