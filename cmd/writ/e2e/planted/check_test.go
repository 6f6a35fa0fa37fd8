//go:build slow || long

package planted

import (
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// What each kind of change makes of this function.
const example = `package p

func f(a, b int, m map[string]int) (int, error) {
	if a > 0 && b == 1 || !ready(b) {
		return g(a)
	}
	if x, ok := m["key"]; ok {
		a = x
	}
	n, err := g(a)
	if err != nil {
		return 0, err
	}
	return n, check(n)
}
`

func TestChanges(t *testing.T) {
	a, b := strings.Index(example, "if x, ok"), strings.Index(example, "\n\tif err")
	for name, c := range map[string]struct {
		change    change
		old, want string
	}{
		"one part of a condition":        {alwaysFalse("b", "1"), "b == 1", "(false && b == 1)"},
		"a condition that holds":         {alwaysTrue("ready"), "!ready(b)", "(true || !ready(b))"},
		"what stands before a condition": {alwaysFalse(`"key"`), "; ok {", "; (false && ok) {"},
		"a statement":                    {skipped("x"), "a = x", ""},
		"the result of a call":           {replacedCall("check", "nil"), "check(n)", "nil"},
		"the error of a call":            {ignoredError("check"), "check(n)", "func() error { _ = check(n); return nil }()"},
		"a name":                         {replacedName("check", "g"), "check(n)", "g(n)"},
		"a call that is made once again": {repeatedOnError("n"), "n, err := g(a)", "n, err := g(a); if err != nil { n, err = g(a) }"},
		"the order of two statements": {
			swapped(`"key"`, "g"), example[a:b], "n, err := g(a)\n\tif x, ok := m[\"key\"]; ok {\n\t\ta = x\n\t}",
		},
		"two places": {replacedCall("g", "0, nil"), "", ""},
		"no place":   {alwaysTrue("c"), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "f.go")
			if err := os.WriteFile(file, []byte(example), 0o600); err != nil {
				t.Fatal(err)
			}
			m := &module{files: token.NewFileSet()}
			if err := m.parse(&pkg{GoFiles: []string{file}}); err != nil {
				t.Fatal(err)
			}
			places, _ := m.places(mistake{in: "p.f", change: c.change})
			if c.old == "" {
				if len(places) == 1 {
					t.Errorf("got one place, want none or several")
				}
				return
			}
			if len(places) != 1 {
				t.Fatalf("got %d places, want one", len(places))
			}
			_, got, err := m.changed(places[0], c.change)
			if want := strings.Replace(example, c.old, c.want, 1); err != nil || got != want {
				t.Errorf("got (error %v)\n%s\nwant\n%s", err, got, want)
			}
			if _, err := parser.ParseFile(token.NewFileSet(), "", got, 0); err != nil {
				t.Error(err)
			}
		})
	}
}

// A mistake that does not compile would make its test fail for nothing.
func TestWhatDoesNotCompileIsFound(t *testing.T) {
	m, err := load()
	if err != nil {
		t.Fatal(err)
	}
	x := mistakes[0]
	places, _ := m.places(x)
	if len(places) != 1 {
		t.Skip("TestPlanted says what is wrong")
	}
	x.change.write = func(string) string { return `"a text"` }
	name, text, err := m.changed(places[0], x.change)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.compiles(places[0], name, text); err == nil || !strings.Contains(err.Error(), `cannot use "a text"`) {
		t.Errorf("got %v, want an error about the type", err)
	}
}
