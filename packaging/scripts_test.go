//go:build slow || long

package packaging_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// checkScripts runs the step scripts in a new repository with these files. It shares the checkout's tools.
func checkScripts(t *testing.T, files map[string]string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	ci, err := filepath.Abs("../.ci")
	if err != nil {
		t.Fatal(err)
	}
	sh(t, "sh", "-ec", `cd "$0"; git init -q; echo .ci >.gitignore; mkdir -p .ci "$1/tools"
		cp -R "$1/run" "$1/scripts" .ci; ln -s "$1/tools" .ci; : >.ci/scripts/unannotated.txt`, dir, ci)
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.CommandContext(t.Context(), "bash", filepath.Join(dir, ".ci/run"), "scripts").CombinedOutput()
	return string(out), err
}

const (
	pageDir         = "adapters/webpage/static/"
	unannotatedList = ".ci/scripts/unannotated.txt"
	unquoted        = "#!/bin/sh\nrm $1\n"
	untyped         = "export const twice = n => 2 * n;\n"
)

func TestStepScriptsRejectsBadNewFiles(t *testing.T) {
	for _, c := range []struct{ file, text, finding string }{
		{"new.sh", unquoted, "SC2086"},
		{"a/testdata/no extension", unquoted, "SC2086"},
		{"a/testdata/new.test.js", "missing();\n", "no-undef"},
		{pageDir + "unused.js", "const unused = 1;\n", "no-unused-vars"},
		{pageDir + "untyped.js", untyped, "TS7006"},
		{"new.mjs", "process.chdir(1);\n", "TS2345"},
		{unannotatedList, "old.js\n", "old.js is gone"},
	} {
		if out, err := checkScripts(t, map[string]string{c.file: c.text}); err == nil || !strings.Contains(out, c.finding) {
			t.Errorf("%s: got %v, want a failure with %s:\n%s", c.file, err, c.finding, out)
		}
	}
}

func TestStepScriptsRejectsBadOlderFiles(t *testing.T) {
	out, err := checkScripts(t, map[string]string{unannotatedList: pageDir + "old.js\n", pageDir + "old.js": untyped + "missing();\n"})
	if err == nil || !strings.Contains(out, "no-undef") || !strings.Contains(out, "TS2304") || strings.Contains(out, "TS7006") {
		t.Errorf("got %v, want a failure with no-undef and TS2304, and without TS7006:\n%s", err, out)
	}
}

func TestStepScriptsAcceptsGoodAndUnannotatedFiles(t *testing.T) {
	out, err := checkScripts(t, map[string]string{
		unannotatedList:    pageDir + "old.js\n",
		pageDir + "old.js": untyped,
		pageDir + "new.js": "import { twice } from './old.js';\ndocument.title = String(twice(1));\n",
		"new.test.js":      untyped,
		"new":              "#!/usr/bin/env bash\nrm \"$1\"\n",
	})
	if err != nil || !strings.Contains(out, "1 shell, 3 JavaScript") {
		t.Errorf("got %v, want four files that pass:\n%s", err, out)
	}
}

func TestLockFilesNameNoRegistry(t *testing.T) {
	for _, dir := range []string{".ci/scripts", "docs/examples/subscribe-node"} {
		if strings.Contains(readSource(t, dir+"/package-lock.json"), `"resolved"`) {
			t.Errorf("%s: run npm install --package-lock-only --omit-lockfile-registry-resolved", dir)
		}
	}
}
