//go:build slow || long

// Package manual checks that the documents name what exists: files, packages, tests and
// benchmarks.
package manual

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	pathForm    = regexp.MustCompile(`(?:^|[\s(\x60"])(?:\./)?((?:\.ci|adapters|cmd|docs|domain|internal|projections)/[\w./-]*)`)
	nameForm    = regexp.MustCompile(`^(.*)\.([A-Z]\w*)$`)
	linkForm    = regexp.MustCompile(`\]\(([\w./-]*)(?:#([^)]*))?\)`)
	headingForm = regexp.MustCompile(`(?m)^#+ (.*)$`)
	slugForm    = regexp.MustCompile(`[^\w\- ]`)
	commandForm = regexp.MustCompile(`go test [^\x60\n]*`)
	askedForm   = regexp.MustCompile(`-(run|bench) ('[^']*'|[^\s']+)`)
	packageForm = regexp.MustCompile(`\./[\w./-]+`)
	testForm    = regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w*)\(`)
)

// docs is the folder of the manual. The tests run there, so that their paths are those of its links.
const docs = "../../docs"

// made is a folder that only exists after the first build.
const made = ".ci/tools"

func TestDocsNameExistingFilesAndTests(t *testing.T) {
	t.Chdir(docs)
	others := []string{"../README.md", "../CHANGELOG.md", "../CONTRIBUTING.md"}
	for _, page := range slices.Concat(manualPages(t), pagesIn(t, "runbooks"), others) {
		data, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		text := string(data)
		for _, m := range pathForm.FindAllStringSubmatch(text, -1) {
			name := strings.TrimRight(strings.TrimSuffix(m[1], "..."), "./")
			if m := nameForm.FindStringSubmatch(name); m != nil && declared(t, m[1], m[2]) {
				continue
			}
			if _, err := os.Stat(filepath.Join("..", name)); err != nil && !strings.HasPrefix(name, made) {
				t.Errorf("%s names %s, which does not exist. Where is it now?", page, name)
			}
		}
		for _, m := range linkForm.FindAllStringSubmatch(text, -1) {
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s, which does not exist", page, m[1])
			} else if m[2] != "" && !hasHeading(t, target, m[2]) {
				t.Errorf("%s links to the heading #%s of %s, which does not exist", page, m[2], target)
			}
		}
		for _, command := range commandForm.FindAllString(text, -1) {
			checkCommand(t, page, command)
		}
	}
}

func TestPagesAreLinkedFromReadme(t *testing.T) {
	t.Chdir(docs)
	const start = "README.md"
	reached := map[string]bool{start: true}
	for next := []string{start}; len(next) > 0; next = next[1:] {
		data, err := os.ReadFile(filepath.Join("..", next[0]))
		if errors.Is(err, os.ErrNotExist) {
			continue // reported by the test above
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range linkForm.FindAllStringSubmatch(string(data), -1) {
			if target := filepath.Join(filepath.Dir(next[0]), m[1]); strings.HasSuffix(target, ".md") && !reached[target] {
				reached[target] = true
				next = append(next, target)
			}
		}
	}
	for _, page := range manualPages(t) {
		if !reached[filepath.Join("docs", page)] {
			t.Errorf("no page leads to %s: link it from docs/README.md", page)
		}
	}
}

// hasHeading reports whether a page has the heading of an anchor.
func hasHeading(t *testing.T, page, anchor string) bool {
	t.Helper()
	data, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range headingForm.FindAllStringSubmatch(string(data), -1) {
		if strings.ReplaceAll(slugForm.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// declared reports whether a package has a type or function with this name.
func declared(t *testing.T, dir, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	form := regexp.MustCompile(`(?m)^(type|func) ` + name + `\b`)
	for _, f := range files {
		if data, err := os.ReadFile(f); err == nil && form.Match(data) {
			return true
		}
	}
	return false
}

// checkCommand checks that a command's tests or benchmarks exist.
func checkCommand(t *testing.T, page, command string) {
	t.Helper()
	var there []string
	for _, p := range packageForm.FindAllString(command, -1) {
		there = append(there, testsBelow(t, p)...)
	}
	for _, m := range askedForm.FindAllStringSubmatch(command, -1) {
		asked, _, _ := strings.Cut(strings.Trim(m[2], "'"), "/")
		if asked == "^$" {
			continue
		}
		form, err := regexp.Compile(asked)
		if err != nil {
			t.Errorf("%s: %s: %v", page, command, err)
			continue
		}
		kind, found := map[string]string{"run": "Test", "bench": "Benchmark"}[m[1]], false
		for _, name := range there {
			found = found || (strings.HasPrefix(name, kind) && form.MatchString(name))
		}
		if !found {
			t.Errorf("%s: %s: there is no such %s", page, command, strings.ToLower(kind))
		}
	}
}

// testsBelow returns the tests and benchmarks of a package, or of a folder with /....
func testsBelow(t *testing.T, pattern string) (names []string) {
	t.Helper()
	dir, all := strings.CutSuffix(pattern, "/...")
	dir = filepath.Join("..", dir)
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != dir && (!all || d.Name() == "testdata" || strings.HasPrefix(d.Name(), ".")):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, "_test.go"):
			return nil
		}
		data, err := os.ReadFile(path)
		for _, m := range testForm.FindAllStringSubmatch(string(data), -1) {
			names = append(names, m[1])
		}
		return err
	})
	if err != nil {
		t.Errorf("go test %s: %v", pattern, err)
	}
	return names
}

// Operators look up alarms in a table of incidents.md.
func TestIncidentsQuoteMessages(t *testing.T) {
	t.Chdir(docs)
	page, err := os.ReadFile("incidents.md")
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(page), "## Alarms")
	_, table, _ := strings.Cut(section, "| --- |")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := strings.Split(table, "\n| ")[1:]
	if len(rows) == 0 {
		t.Fatal("incidents.md has no table of alarms")
	}

	source := sourceText(t)
	for _, row := range rows {
		message, _, _ := strings.Cut(row, " | ")
		message = strings.Replace(message, "launching is stopped: ", "launching is stopped…", 1)
		for part := range strings.SplitSeq(message, "…") {
			if !strings.Contains(source, strings.Trim(part, " ,;")) {
				t.Errorf("incidents.md explains %q, but the source doesn't contain %q", message, part)
			}
		}
	}
}

// sourceText returns the program's source, with concatenated strings joined.
func sourceText(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	for _, dir := range []string{"adapters", "cmd", "domain", "projections"} {
		err := filepath.WalkDir(filepath.Join("..", dir), func(path string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			data, err := os.ReadFile(path)
			all.Write(data)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return regexp.MustCompile(`"\s*\+\s*"`).ReplaceAllString(all.String(), "")
}
