//go:build unix && (slow || long)

package commands

import (
	"encoding/csv"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// guideCommands returns the commands that docs/guides/auditors.md prints, in order.
func guideCommands(t *testing.T) (lines []string) {
	t.Helper()
	page := read(t, filepath.Join(repository, "docs", "guides", "auditors.md"))
	for _, block := range regexp.MustCompile("(?s)```(\\w*)\n(.*?)\n```").FindAllStringSubmatch(page, -1) {
		if block[1] == "" { // the others show output
			lines = append(lines, strings.Split(strings.ReplaceAll(block[2], "\\\n", ""), "\n")...)
		}
	}
	return lines
}

// guidedSite returns a running installation whose first policy was the package's template, as if setup had waited for
// a passkey. Two commands have changed the policy since, and alice has destroyed a guest.
func guidedSite(t *testing.T) *servicetest.World {
	t.Helper()
	s := newStockSite(t)
	t.Setenv("WRIT_LISTEN", "127.0.0.1:0") // so all commands use this service's socket
	setup := setupCommand(s, "--recycle-bin", "none")
	mustRun(t, setup...)
	template := read(t, filepath.Join(repository, "cmd/writ/internal/config/shipped_policy.yaml"))
	must(t, os.WriteFile(s.Path("site/policy.yaml"), []byte(template), 0o600))
	must(t, os.RemoveAll(s.Path("site/policy-versions")))
	startAfterSetup(s)
	s.Stop()

	mustRun(t, setup...)
	running := startAfterSetup(s)
	t.Setenv("WRIT_CONFIG", s.Path("site/writ.yaml"))
	t.Setenv("SUDO_USER", "alice")
	key, _ := newKeyPair(t)
	mustRun(t, "people", "add-key", "ben", key+".pub", "--yes")
	mustRun(t, "people", "remove", "ben", "--yes")
	mustRun(t, "approve", requestAsAlice(s, running, "--qemu", "100"), "--key", s.Path("key"), "--yes")
	return s
}

func TestAuditorsGuide(t *testing.T) {
	commands := guideCommands(t)
	s := guidedSite(t)
	t.Chdir(t.TempDir())
	seal := strings.Replace(mustRun(t, "audit", "seal"), "writ-seal", "Writ-seal", 1)
	must(t, os.WriteFile("compliance.mbox", []byte("From writ\nSubject: Seal\n\n"+seal), 0o600))

	// Only the folder, the period and the operation differ from the guide's.
	here := strings.NewReplacer("/etc/writ", s.Path("site"), "2026-10-01", "2000-01-01", "2027-01-01", "2999-01-01")
	var screen string
	var checks [][]string
	for _, line := range commands {
		words := strings.Fields(here.Replace(strings.TrimPrefix(line, "sudo ")))
		if words[0] != "writ" {
			if said, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", line, err, said)
			}
			continue
		}
		switch words[2] {
		case "why":
			words[3] = firstCell(t, "q4/operations.csv", "nonce")
		case "verify", "report":
			checks = append(checks, words[1:])
		}
		screen += mustRun(t, words[1:]...)
	}
	for want, times := range map[string]int{
		"\nSOUND: ": 3, "according to 1 seal": 3, "1 destructive operation": 1, "were checked and hold": 1,
	} {
		if got := strings.Count(screen, want); got != times {
			t.Errorf("got %q %d times, want %d:\n%s", want, got, times, screen)
		}
	}

	// Each check notices a version that the auditor lacks.
	versions, err := filepath.Glob("policy-versions/*")
	must(t, err)
	for _, version := range versions {
		if strings.Contains(read(t, version), "ben:") {
			must(t, os.Remove(version))
		}
	}
	for _, args := range checks {
		if said, code := runs(t, args...); code != console.ExitUnsound || !strings.Contains(said, "NOT SOUND: 1 finding") {
			t.Errorf("writ %s without a version: exit code %d:\n%s", strings.Join(args, " "), code, said)
		}
	}
}

// firstCell returns a column of the first row of a CSV file.
func firstCell(t *testing.T, path, column string) string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(read(t, path), "\ufeff"))).ReadAll()
	must(t, err)
	if len(rows) < 2 || !slices.Contains(rows[0], column) {
		t.Fatalf("%s has no cell in the column %s: %q", path, column, rows)
	}
	return rows[1][slices.Index(rows[0], column)]
}
