//go:build slow || long

// Package planted checks whether the tests would catch dangerous mistakes. Each of them
// would destroy data, falsify the record, or break a promise of the recycle bin.
//
//	go test -tags slow ./cmd/writ/e2e/planted                checks that each mistake can still be made
//	go test -tags long ./cmd/writ/e2e/planted -timeout 30m   makes each one, and checks that its test fails
//	go test -tags long ./cmd/writ/e2e/planted -run 'Planted/expired'
//
// A mistake is made in a copy of one file, which go test -overlay uses for one run. The program itself has
// no switches for this.
//
// Mistakes name a package, a function and what that mentions, but no file or line, so code can be moved
// within its package. If you rename what a mistake mentions, rename it in mistakes_test.go, too.
package planted

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

const root = "../../../.."

func TestPlanted(t *testing.T) {
	m, err := load()
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range mistakes {
		t.Run(strings.ReplaceAll(x.is, " ", "-"), func(t *testing.T) {
			places, functions := m.places(x)
			switch {
			case functions == 0:
				t.Fatalf("function %s doesn't exist. If you renamed it, rename it in mistakes_test.go", x.in)
			case len(places) != 1:
				var at strings.Builder
				for _, p := range places {
					fmt.Fprintf(&at, "\n\t%s", m.files.Position(p.node.Pos()))
				}
				t.Fatalf("%s must have exactly one place that mentions %q, where %s. It has %d.%s\n"+
					"If a name has changed, change it in mistakes_test.go. If the code has changed, make the same mistake there. "+
					"If the mistake is no longer possible, remove it.", x.in, x.change.names, x.change.is, len(places), &at)
			}
			name, text, err := m.changed(places[0], x.change)
			if err != nil {
				t.Fatal(err)
			}
			if err := m.compiles(places[0], name, text); err != nil {
				t.Fatalf("the program doesn't compile with the mistake, so no test can catch it: %v", err)
			}
			tested, err := m.packageOf(x.test, places[0])
			if err != nil {
				t.Fatalf("the test for this mistake is unclear: %v. If you renamed it, rename it in mistakes_test.go", err)
			}
			if !slowtest.LongWanted() {
				return
			}
			t.Parallel()
			if passed, out := run(t, tested, x.test); !passed || strings.Contains(out, "[no tests to run]") {
				t.Fatalf("%s must pass without the mistake:\n%s", x.test, out)
			}
			switch passed, out := run(t, tested, x.test, "-overlay="+overlay(t, name, text)); {
			case strings.Contains(out, "[build failed]"):
				t.Errorf("the program doesn't compile with the mistake:\n%s", out)
			case strings.Contains(out, "panic: test timed out"): // a busy machine can cause that without any mistake
				t.Errorf("%s timed out, which doesn't show that it catches the mistake. Repeat it on an idle machine:\n%s", x.test, out)
			case passed:
				t.Errorf("%s passes with the mistake. Consequence: %s", x.test, x.cost)
			default:
				t.Log(out)
			}
		})
	}
}

// run runs one test of a package.
func run(t *testing.T, in *pkg, test string, flags ...string) (passed bool, out string) {
	t.Helper()
	args := append([]string{"test", "-tags=slow", "-vet=off", "-failfast", "-timeout=10m", "-run=^" + test + "$"}, flags...)
	cmd := exec.CommandContext(t.Context(), "go", append(args, in.ImportPath)...)
	cmd.Dir = root
	data, err := cmd.CombinedOutput()
	return err == nil, string(data)
}

// overlay writes a file for go test -overlay that replaces one file of the program.
func overlay(t *testing.T, file, text string) string {
	t.Helper()
	dir := t.TempDir()
	to, list := filepath.Join(dir, "changed.go"), filepath.Join(dir, "overlay.json")
	data, err := json.Marshal(map[string]any{"Replace": map[string]string{file: to}})
	if err != nil {
		t.Fatal(err)
	}
	for name, data := range map[string][]byte{to: []byte(text), list: data} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return list
}
