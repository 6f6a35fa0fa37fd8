package job

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

type strayResult struct{}

func (strayResult) result() {}

func TestUnexpectedResultLeavesOpInFlight(t *testing.T) {
	for p := phaseDedupe; p <= phaseDone; p++ {
		for _, paused := range []bool{false, true} {
			j, want := &Job{kind: kindRun, phase: p, paused: paused}, Answer{Outcome: Unavailable}
			if p > phaseClaim {
				j.claimed, j.op.State = true, op.StateLaunching
				want = Answer{Outcome: Indeterminate, State: op.StateLaunching}
			}
			end, _ := j.Step(time.Time{}, strayResult{}).(Finish)
			if got := end.Answer; got.Outcome != want.Outcome || got.State != want.State {
				t.Errorf("phase %d, paused %v: got %+v, want %+v", p, paused, got, want)
			}
		}
	}
}

func TestEveryPhaseHasStep(t *testing.T) {
	for p := phaseDedupe; p < phaseDone; p++ {
		if steps[p].handle == nil || steps[p].stage == "" {
			t.Errorf("phase %d has no row", p)
		}
	}
}

func TestArchitectureListsStagesInOrder(t *testing.T) {
	page, err := os.ReadFile("../../../docs/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "\n| step |")
	table, _, _ = strings.Cut(table, "\n\n")
	var got, want []Stage
	for _, row := range regexp.MustCompile(`(?m)^\| ([a-z ]+) \|`).FindAllStringSubmatch(table, -1) {
		got = append(got, Stage(row[1]))
	}
	for _, s := range steps[phaseDedupe:phaseEnd] {
		if !slices.Contains(want, s.stage) {
			want = append(want, s.stage)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFailedBackupSearchDecidesNothing(t *testing.T) {
	failed := BackupFound{Err: errors.New("storage is offline")}
	j := &Job{kind: kindRun, phase: phaseGateBackup, run: runState{backup: new(backupFound)}}
	if end, _ := j.Step(time.Time{}, failed).(Finish); end.Answer.Outcome != Unavailable {
		t.Errorf("at the gate: got %+v, want unavailable", end.Answer)
	}

	j = &Job{kind: kindRun, phase: phaseLookBackup, claimed: true, timing: journal.DefaultIntervals(), run: runState{backup: new(backupFound)}}
	j.Step(time.Time{}, failed)
	if next := j.Step(time.Time{}, Paused{}); next != (ReadPolicy{}) || j.phase != phaseLookPolicy || j.run.backup != nil {
		t.Errorf("after the claim: got %T in phase %d with backup %v, want a new second look", next, j.phase, j.run.backup)
	}
}
