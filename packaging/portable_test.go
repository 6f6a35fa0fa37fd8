//go:build slow || long

package packaging_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

func readSource(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestDockerfileNeedsNoBuildKit(t *testing.T) {
	buildKit := regexp.MustCompile(`(?m)^# *syntax=|^RUN +--|^(COPY|ADD) .*--(chmod|link|parents|exclude)|<<|\$\{?(BUILD|TARGET)(PLATFORM|OS|ARCH)`)
	if found := buildKit.FindString(readSource(t, "Dockerfile")); found != "" {
		t.Errorf("the classic builder doesn't support %q", found)
	}
}

func TestGitForWindowsKeepsLineEnds(t *testing.T) {
	slowtest.Program(t, "git")
	slowtest.Program(t, "sh")
	got := sh(t, "sh", "-ec", `cd "$0"; git init -q; git config core.autocrlf true; printf %s "$1" >.gitattributes
		printf 'a\n' >template.yaml; printf 'b\r\n' >recorded.http
		git add .; rm template.yaml recorded.http; git checkout-index template.yaml recorded.http
		cat template.yaml recorded.http; git cat-file blob :recorded.http`, t.TempDir(), readSource(t, ".gitattributes"))
	if want := "a\nb\r\nb\r\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A redirection in Windows PowerShell writes UTF-16, which Compose can't read.
func TestNoInstructionRedirectsIntoDotEnv(t *testing.T) {
	redirection := regexp.MustCompile(`.*> *\.env\b`)
	for _, pattern := range []string{"*.md", "*.yml", "docs/*.md", "docs/*/*.md", "packaging/compose-*", "cmd/writ/internal/composestack/*.go"} {
		paths, err := fs.Glob(os.DirFS(".."), pattern)
		if err != nil || len(paths) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, path := range paths {
			if found := redirection.FindString(readSource(t, path)); found != "" {
				t.Errorf("%s has %q: say which line to add instead", path, found)
			}
		}
	}
}
