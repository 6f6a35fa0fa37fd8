//go:build slow || long

package packaging_test

import (
	gobuild "go/build"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// quickProgram is the only package in a slow folder that has quick tests.
const quickProgram = "cmd/writ/e2e/commands"

// slowFolders hold the tests that link the service, and those of the repository, its tools and its helpers.
var slowFolders = regexp.MustCompile(`^(cmd/writ/.*|adapters/httpapi/client|packaging|internal/.*)$`)

// isCompiled reports whether the constraint of a test file lets Go compile it on Linux, with these tags.
func isCompiled(t *testing.T, source string, tags ...string) bool {
	t.Helper()
	linux := gobuild.Context{GOOS: "linux", GOARCH: "amd64", Compiler: "gc", BuildTags: tags}
	linux.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(source)), nil }

	matches, err := linux.MatchFile(".", "any_test.go")
	if err != nil {
		t.Fatal(err)
	}
	return matches
}

// A mistyped constraint would turn a file's tests off in silence, and a missing one would link the service at the quick level.
func TestEveryTestIsCompiledAtItsLevels(t *testing.T) {
	declared := regexp.MustCompile(`\nfunc (Test|Example|Fuzz)\w*\(`)
	var all, quick, slow, long int
	for dir, sources := range testSources(t) {
		for _, source := range sources {
			tests := len(declared.FindAllString(source, -1))
			all += tests
			if isCompiled(t, source, "slow") {
				slow += tests
			}
			if isCompiled(t, source, "long") {
				long += tests
			}

			isQuick := isCompiled(t, source)
			if isQuick {
				quick += tests
			}
			if isQuick == slowFolders.MatchString(dir) && dir != quickProgram {
				t.Errorf("%s: in %s, and only there, each test file begins with //go:build slow || long", dir, slowFolders)
			}
		}
	}

	if slow != all || long != all || quick < all/2 {
		t.Errorf("of %d tests, the quick level compiles %d, the slow one %d, and the long one %d", all, quick, slow, long)
	}
}

// Without a tag, go test finds no test files there, and succeeds.
func TestCommandsForSlowFoldersNameALevel(t *testing.T) {
	pages, err := filepath.Glob("../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	files := []string{".ci/run", ".ci/try-package", "CONTRIBUTING.md"}
	for _, page := range pages {
		files = append(files, "docs/"+filepath.Base(page))
	}

	for _, s := range selections(t, files...) {
		if slices.ContainsFunc(s.packages, slowFolders.MatchString) && !s.long && !strings.Contains(s.line, " -tags slow") {
			t.Errorf("%s\nneeds -tags slow", s.line)
		}
	}
}
