//go:build slow || long

package packaging_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

// ciRun runs .ci/run with a fake go, which prints its arguments, and fails if they contain one of the words in failing.
func ciRun(t *testing.T, failing []string, args ...string) (output string, exitCode int) {
	t.Helper()
	slowtest.Need(t, "Bash 4 or newer", exec.CommandContext(t.Context(), "bash", "-c", "declare -A map").Run() == nil)
	dir := t.TempDir()
	fake := "#!/bin/sh\necho \"go $*\"\n"
	for _, word := range failing {
		fake += `case "$*" in *` + word + "*) exit 1 ;; esac\n"
	}
	// A child process writes the file. If this process did, a parallel fork could keep it open, and it couldn't be run.
	sh(t, "sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, filepath.Join(dir, "go"), fake)
	sh(t, "ln", "-s", "go", filepath.Join(dir, "docker"))
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"../.ci/run"}, args...)...)
	cmd.Env = []string{"PATH=" + dir + string(os.PathListSeparator) + os.Getenv("PATH"), "WRIT_TEST_SCHEMAS=" + filepath.Join(dir, "none")}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func listSteps(t *testing.T, args ...string) []string {
	t.Helper()
	out, code := ciRun(t, nil, append(args, "--list")...)
	if code != 0 {
		t.Fatalf("exit code %d:\n%s", code, out)
	}
	return slices.Sorted(slices.Values(strings.Fields(out)))
}

// stepsOf returns the steps of .ci/run that the jobs of a workflow run.
func stepsOf(w workflow) []string {
	var steps []string
	for _, job := range w.Jobs {
		for _, s := range job.Steps {
			args, isRun := strings.CutPrefix(s.Run, ".ci/run ")
			if !isRun {
				continue
			}
			if strings.HasSuffix(args, "${{ matrix.steps }}") {
				args = strings.Join(job.Strategy.Matrix.Steps, " ")
			}
			steps = append(steps, strings.Fields(args)...)
		}
	}
	slices.Sort(steps)
	return steps
}

func TestWorkflowsRunEveryStepOnce(t *testing.T) {
	check, nightly := readWorkflow(t, "check"), readWorkflow(t, "nightly")
	if got, want := stepsOf(check), listSteps(t); !slices.Equal(got, want) {
		t.Errorf("a push runs %v, want %v", got, want)
	}
	both := slices.Concat(stepsOf(check), stepsOf(nightly))
	slices.Sort(both)
	if want := listSteps(t, "--long"); !slices.Equal(both, want) {
		t.Errorf("a push and a night run %v, want %v", both, want)
	}
	if !slices.Equal(check.On.Push.Branches, []string{"**"}) {
		t.Errorf("only pushes to %v are checked", check.On.Push.Branches)
	}
	if len(nightly.On.Schedule) != 1 {
		t.Errorf("the nightly workflow has the schedule %v", nightly.On.Schedule)
	}
}

func TestEveryNightHasNewSeeds(t *testing.T) {
	steps := readWorkflow(t, "nightly").Jobs["long"].Steps
	if last := steps[len(steps)-1].Run; !strings.Contains(last, "--seed ${{ github.run_number }}") {
		t.Errorf("the nightly workflow runs %q", last)
	}
	out, _ := ciRun(t, nil, "--seed", "700000", "simulation", "kills")
	for _, want := range []string{" -first 700000 ", " -seed 700000 "} {
		if !strings.Contains(out, want) {
			t.Errorf("no test gets %q:\n%s", want, out)
		}
	}
}

func TestRunGoesOnAfterFailedStep(t *testing.T) {
	out, code := ciRun(t, []string{"KeepalivePings", "e2e/kills"}, "--long", "outage", "models", "kills")
	if code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
	for _, want := range []string{"--- models: ok", "\nFAILED: outage. ", "\nFAILED: kills. ", "run: .ci/run outage kills\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if strings.Contains(out, "OutageUnderLoad") {
		t.Errorf("a step went on after its first command had failed:\n%s", out)
	}
}

func TestStepWithoutItsInputFailsOrIsNotListed(t *testing.T) {
	noDocker := []string{"info"}
	listed, _ := ciRun(t, noDocker, "--long", "--list")
	for _, step := range []string{"compose", "conformance"} {
		if strings.Contains(listed, step) {
			t.Errorf("%s is listed without its input:\n%s", step, listed)
		}
		if out, code := ciRun(t, noDocker, step); code != 1 {
			t.Errorf("%s: exit code %d without its input, want 1:\n%s", step, code, out)
		}
	}
}

func TestRunOneStep(t *testing.T) {
	out, code := ciRun(t, nil, "kills")
	if code != 0 || strings.Count(out, "\n=== ") != 1 {
		t.Errorf("exit code %d, want one step that passes:\n%s", code, out)
	}
	out, code = ciRun(t, nil, "kill")
	if code != 2 || !strings.Contains(out, `There is no step "kill"`) {
		t.Errorf("exit code %d, want a refusal that names the step:\n%s", code, out)
	}
}

func TestEveryStepPrintsItsProcessorTime(t *testing.T) {
	out, _ := ciRun(t, []string{"e2e/kills"}, "models", "kills")

	results := regexp.MustCompile(`(?m)^--- (models: ok|kills: FAILED), \d+ s; processor time: \d+ s user, \d+ s system$`)
	if got := len(results.FindAllString(out, -1)); got != 2 {
		t.Errorf("got %d results with times, want 2:\n%s", got, out)
	}
}

func TestFuzzRunsEveryTargetDespiteAFailure(t *testing.T) {
	out, code := ciRun(t, []string{"FuzzEvent"}, "fuzz")
	if code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}

	declared := regexp.MustCompile(`\nfunc (Fuzz\w+)\(`)
	for dir, sources := range testSources(t) {
		for _, m := range declared.FindAllStringSubmatch(strings.Join(sources, ""), -1) {
			if want := "./" + dir + " -run ^$ -fuzz ^" + m[1] + "$ -fuzztime 20s"; !strings.Contains(out, want) {
				t.Errorf("the step doesn't run %s of %s", m[1], dir)
			}
		}
	}
}
