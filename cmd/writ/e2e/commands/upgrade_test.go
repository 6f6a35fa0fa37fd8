//go:build slow || long

package commands

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/slowtest"
)

// newestRelease is the commit of the last release.
const newestRelease = "4b29f703a"

// releaseOf names the release with which the scripts in each folder of testdata/upgrade run.
var releaseOf = map[string]string{
	"third":     "7bebeb9",   // its recycle bin has no streams of guests
	"fifteenth": "2ea8fb58",  // only people end an op with an unknown effect
	"format1":   "4b29f703a", // the last release of format 1
	"newest":    newestRelease,
}

// TestUpgrade checks what docs/upgrade.md promises. Its scripts have the program of a release as writ-released, the commands of
// TestServiceScript, and order of TestClassScript.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	slowtest.OnlyInLongRun(t)
	must(t, requireTools("ssh-keygen", "curl"))

	patternsOf := make(map[string][]string)
	for folder, release := range releaseOf {
		patternsOf[release] = append(patternsOf[release], folder+"/*")
	}

	for release, patterns := range patternsOf {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			released := buildRelease(t, release)
			commands := serviceCommands()
			commands["order"] = scriptOrder
			testscript.Run(t, testscript.Params{
				Files: findScripts(t, "upgrade", patterns),
				Setup: func(env *testscript.Env) error {
					startCheaply(env)
					allowServices(env)
					env.Setenv("PATH", released+string(filepath.ListSeparator)+env.Getenv("PATH"))
					return nil
				},
				UpdateScripts:       golden.Updating(),
				RequireExplicitExec: true,
				RequireUniqueNames:  true,
				Cmds:                commands,
			})
		})
	}
}

// buildRelease returns a folder with the program of a release, as writ-released.
func buildRelease(t *testing.T, commit string) string {
	t.Helper()
	if err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").Run(); err != nil {
		t.Fatalf("this clone doesn't reach back to commit %s (%v): run git fetch --unshallow", commit, err)
	}
	dir := t.TempDir()
	source, archive := filepath.Join(dir, "source"), filepath.Join(dir, "source.tar.gz")
	output := func(in string, name string, args ...string) string {
		t.Helper()
		cmd := exec.Command(name, args...)
		cmd.Dir = in
		out, err := cmd.Output()
		if err != nil {
			var failed *exec.ExitError
			if errors.As(err, &failed) {
				out = failed.Stderr
			}
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}
	output(output(".", "git", "rev-parse", "--show-toplevel"), "git", "archive", "--format=tar.gz", "--output="+archive, commit)
	must(t, errors.Join(os.Mkdir(source, 0o700), unpack(archive, source)))
	program := filepath.Join(dir, "writ")
	output(source, "go", "build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", program, "./cmd/writ")
	text := fmt.Sprintf("#!/bin/sh\nexec '%s' \"$@\"\n", program)
	bin := filepath.Join(dir, "bin")
	must(t, errors.Join(os.Mkdir(bin, 0o700), os.WriteFile(filepath.Join(bin, "writ-released"), []byte(text), 0o700)))
	return bin
}
