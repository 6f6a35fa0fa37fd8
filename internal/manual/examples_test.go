//go:build slow || long

package manual

import (
	"regexp"
	"strings"
	"testing"
)

// The pages may use other guests and files than the examples do.
func TestGoSnippetsComeFromExamples(t *testing.T) {
	t.Chdir(docs)
	literal := regexp.MustCompile(`"[^"\n]*"|\d+`)
	examples := readText(t, "../cmd/writ/inprocess/example_test.go") + readText(t, "../adapters/httpapi/client/example_test.go")
	examples += readText(t, "../cmd/writ/inprocess/inprocesstest_test.go")
	examples = literal.ReplaceAllString(examples, "") + "package main\nfunc main() {"
	for _, page := range []string{"../README.md", "guides/from-go.md"} {
		snippets := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(readText(t, page), -1)
		if len(snippets) == 0 {
			t.Errorf("%s shows no Go", page)
		}
		for _, snippet := range snippets {
			for line := range strings.Lines(snippet[1]) {
				if !strings.Contains(examples, strings.TrimSpace(literal.ReplaceAllString(line, ""))) {
					t.Errorf("%s: no Example function has %s", page, line)
				}
			}
		}
	}
}
