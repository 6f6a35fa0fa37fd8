//go:build slow || long

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"testing"
)

const example = `package op
type Class string
const Destroy Class = "destroy"
type Target struct{}
type Plan struct{}
type cache struct{ Plan Plan }
type Intent struct{ Classes map[string][]Class; cache cache }
func (*Intent) Target() *Target { return nil }
func Fold() {}
`

func TestOnlyChangesToReachableNamesCount(t *testing.T) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "op.go", example, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check(module+"domain/op", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}

	supported := make(surface)
	supported.addPackage(pkg, []string{"Intent"})
	for line, want := range map[string]bool{
		"- ./domain/op.Intent.Classes: removed":        true,
		"- ./domain/op.(*Intent).Target: removed":      true,
		"- ./domain/op.Target: removed":                true,
		"- ./domain/op.Destroy: removed":               true,
		"- package " + module + "domain/op: removed":   true,
		"loading failed":                               true,
		"- ./domain/op.Plan: removed":                  false,
		"- ./domain/op.Fold: removed":                  false,
		"- package " + module + "domain/gate: removed": false,
	} {
		if got := supported.isAffectedBy(line); got != want {
			t.Errorf("%s: got %t", line, got)
		}
	}
}

func TestGuideNamesWholePackagesAndSingleNames(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/from-go.md")
	if err != nil {
		t.Fatal(err)
	}

	promised := promisesIn(string(guide))
	if names, listed := promised["cmd/writ/inprocess"]; !listed || len(names) > 0 || len(promised["projections/audit"]) == 0 {
		t.Errorf("got %q", promised)
	}
}
