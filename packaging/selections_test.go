//go:build slow || long

package packaging_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// go test succeeds if -run matches nothing. So renaming or moving a test would silently turn its step off.

// A selection is a go test command.
type selection struct {
	line     string
	packages []string // folders below the repository
	run      string   // matches the names of the tests
	long     bool
}

// selections returns the go test commands in files of the repository, except those for all packages.
func selections(t *testing.T, files ...string) (all []selection) {
	t.Helper()
	command := regexp.MustCompile("go test [^`\n]*")
	folder, run := regexp.MustCompile(` \./([\w/]*\w)`), regexp.MustCompile(` -run ['"]?([^'"/ ]+)`)
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join("..", file))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range command.FindAllStringSubmatch(string(text), -1) {
			s := selection{line: file + ": " + m[0], long: strings.Contains(m[0], " -tags long")}
			for _, p := range folder.FindAllStringSubmatch(m[0], -1) {
				s.packages = append(s.packages, p[1])
			}
			if pattern := run.FindStringSubmatch(m[0]); pattern != nil {
				s.run = pattern[1]
			}
			if len(s.packages) > 0 {
				all = append(all, s)
			}
		}
	}
	if len(all) < 10 {
		t.Fatalf("got %d go test commands in %v, want all", len(all), files)
	}
	return all
}

// testSources returns the texts of all test files, by folder.
func testSources(t *testing.T) map[string][]string {
	t.Helper()
	sources, root := make(map[string][]string), os.DirFS("..")
	err := fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || d.Name() == "testdata"):
			return fs.SkipDir
		case !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, path)
		dir := filepath.ToSlash(filepath.Dir(path))
		sources[dir] = append(sources[dir], string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources
}

func TestStepsSelectExistingTests(t *testing.T) {
	sources, declared := testSources(t), regexp.MustCompile(`\nfunc (Test\w+)\(t \*testing\.T\)`)
	selects := func(pattern string, packages ...string) bool {
		wanted := regexp.MustCompile(pattern)
		for _, p := range packages {
			for _, m := range declared.FindAllStringSubmatch(strings.Join(sources[p], ""), -1) {
				if wanted.MatchString(m[1]) {
					return true
				}
			}
		}
		return false
	}
	for _, s := range selections(t, ".ci/run", ".ci/try-package") {
		for _, p := range s.packages {
			if !selects(s.run, p) {
				t.Errorf("%s\nruns no test of %s", s.line, p)
			}
		}
		for alternative := range strings.SplitSeq(s.run, "|") {
			if !selects(alternative, s.packages...) {
				t.Errorf("%s\nruns no test that matches %q", s.line, alternative)
			}
		}
	}
}

// The long level is never set for all packages, so each test that does more there needs a command.
func TestEveryLongTestHasCommand(t *testing.T) {
	commands, found := selections(t, ".ci/run", "CONTRIBUTING.md", "docs/recipes.md"), 0
	for dir, sources := range testSources(t) {
		for _, test := range longTests(t, sources) {
			found++
			if !slices.ContainsFunc(commands, func(s selection) bool {
				return s.long && slices.Contains(s.packages, dir) && regexp.MustCompile(s.run).MatchString(test)
			}) {
				t.Errorf("nothing runs %s of %s at the long level: add it to a long step of .ci/run", test, dir)
			}
		}
	}
	if found < 10 {
		t.Errorf("got %d long tests, want all", found)
	}
}

// longTests returns the tests of a package that ask for the long level, directly or through other functions.
func longTests(t *testing.T, sources []string) []string {
	t.Helper()
	reached := []string{"LongWanted", "OnlyInLongRun"}
	if !slices.ContainsFunc(sources, func(text string) bool {
		return strings.Contains(text, "."+reached[0]) || strings.Contains(text, "."+reached[1])
	}) {
		return nil
	}
	users := make(map[string]map[string]bool) // the functions that use each name
	for _, text := range sources {
		file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			for n := range ast.Preorder(f) {
				if id, ok := n.(*ast.Ident); ok {
					if users[id.Name] == nil {
						users[id.Name] = make(map[string]bool)
					}
					users[id.Name][f.Name.Name] = true
				}
			}
		}
	}
	for i := 0; i < len(reached); i++ {
		for user := range users[reached[i]] {
			if !slices.Contains(reached, user) {
				reached = append(reached, user)
			}
		}
	}
	return slices.DeleteFunc(reached, func(name string) bool { return !strings.HasPrefix(name, "Test") })
}
