//go:build slow || long

package commands

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Packagers pass these flags, and the linker silently ignores a variable that doesn't exist.
func TestBuiltProgramShowsVersionFileAndLinkersCommit(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "writ")
	link := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-o", program,
		"-ldflags=-s -w -X main.commit=c0ffee -X main.date=2026-12-22T08:05:34Z", filepath.Join(repository, "cmd/writ"))
	if out, err := link.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	number := strings.Fields(read(t, filepath.Join(repository, "cmd/writ/VERSION")))[0]
	want := "writ " + number + ", commit c0ffee of 2026-12-22T08:05:34Z ("
	if out, err := exec.CommandContext(t.Context(), program, "version").CombinedOutput(); err != nil || !strings.HasPrefix(string(out), want) {
		t.Errorf("got %q and %v, want %q", out, err, want)
	}
}
