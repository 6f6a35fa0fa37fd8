//go:build slow || long

package manual

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

var (
	guaranteeForm = regexp.MustCompile(`(?m)^\d+\. \*\*(.*?)\.\*\*`)
	guardRowForm  = regexp.MustCompile("(?m)^\\| ([^|]*) \\| `([\\w/]+)` \\| (`Test.*) \\|$")
	testNameForm  = regexp.MustCompile(`Test\w+`)
)

func TestEveryGuaranteeHasAQuickTest(t *testing.T) {
	guards := readText(t, "testdata/guarantees.txt")
	t.Chdir(docs)
	page := readText(t, "robustness.md")
	var guarded []string
	for _, row := range guardRowForm.FindAllStringSubmatch(guards, -1) {
		guarded = append(guarded, row[1])
		functions := testFunctions(t, filepath.Join("..", row[2]))
		for _, name := range testNameForm.FindAllString(row[3], -1) {
			if err := functions.checkAlwaysRuns(name); err != nil {
				t.Errorf("guarantees.txt names %s in %s, but %v", name, row[2], err)
			}
		}
	}
	guarantees := []string{"Released data opens"}
	for _, m := range guaranteeForm.FindAllStringSubmatch(page, -1) {
		guarantees = append(guarantees, m[1])
	}
	if len(guarantees) < 12 {
		t.Errorf("got the guarantees %q, want those of both lists", guarantees)
	}
	for _, guarantee := range guarantees {
		if !slices.Contains(guarded, guarantee) {
			t.Errorf("guarantees.txt names no quick test for %q", guarantee)
		}
	}
}

func TestSkippedGuardsAreNoticed(t *testing.T) {
	functions := callGraph{"TestSlow": {"OnlyInCI"}, "TestByHelper": {"newWorld"}, "newWorld": {"newWorld", "Skipf"}}
	for _, name := range []string{"TestSlow", "TestByHelper", "TestMissing"} {
		if functions.checkAlwaysRuns(name) == nil {
			t.Errorf("%s counts as a quick test", name)
		}
	}
}

// A callGraph has the names of what each function calls. Methods with the same name count as one function.
type callGraph map[string][]string

// skipping are the functions of testing and slowtest that can skip a test.
var skipping = []string{"Skip", "Skipf", "SkipNow", "OnlyInCI", "OnlyInLongRun", "Program"}

// checkAlwaysRuns fails if a test is missing, or if it or one of its helpers can skip it.
func (g callGraph) checkAlwaysRuns(test string) error {
	if _, exists := g[test]; !exists {
		return fmt.Errorf("the package has no quick %s", test)
	}
	reached := []string{test}
	for i := 0; i < len(reached); i++ {
		for _, called := range g[reached[i]] {
			if slices.Contains(skipping, called) {
				return fmt.Errorf("%s calls %s: choose fewer cases with slowtest.Wanted instead", reached[i], called)
			}
			if !slices.Contains(reached, called) {
				reached = append(reached, called)
			}
		}
	}
	return nil
}

// testFunctions reads the test files of a folder.
func testFunctions(t *testing.T, dir string) callGraph {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	graph := make(callGraph)
	for _, path := range paths {
		if isQuick, _ := build.Default.MatchFile(filepath.Split(path)); !isQuick {
			continue
		}

		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok {
				graph[f.Name.Name] = append(graph[f.Name.Name], calledBy(f)...)
			}
		}
	}
	return graph
}

func calledBy(f *ast.FuncDecl) (names []string) {
	for node := range ast.Preorder(f) {
		call, ok := node.(*ast.CallExpr)
		if !ok {
			continue
		}
		switch called := call.Fun.(type) {
		case *ast.Ident:
			names = append(names, called.Name)
		case *ast.SelectorExpr:
			names = append(names, called.Sel.Name)
		}
	}
	return names
}
