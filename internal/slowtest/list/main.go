// List prints the arguments of go test that select the tests whose level matters, one on each line. CI then doesn't repeat
// the quick tests at the slow level. Run it in the module's folder.
//
// It follows names and ignores types, so it may select a test too many.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

func main() {
	args, err := arguments(os.DirFS("."))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(strings.Join(args, "\n"))
}

// A name is declared in a folder. Without a folder, it is qualified with its package, such as "writtest.OtherPrograms".
type name struct{ dir, name string }

// users holds the declarations that mention each name.
type users map[name][]name

var (
	level    = name{name: "slowtest"}
	testForm = regexp.MustCompile(`^(Test|Fuzz)`)
)

func arguments(module fs.FS) ([]string, error) {
	u := users{}
	err := fs.WalkDir(module, ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && file != "." && (d.Name()[0] == '.' || d.Name() == "testdata"):
			return fs.SkipDir
		case strings.HasSuffix(file, "_test.go"), strings.HasSuffix(path.Dir(file), "test") && path.Ext(file) == ".go":
			return u.read(module, file)
		}
		return nil
	})

	reached, tests, packages := map[name]bool{}, map[string]bool{}, map[string]bool{}
	for next := []name{level}; len(next) > 0; next = next[1:] {
		n := next[0]
		if reached[n] {
			continue
		}
		reached[n], next = true, append(next, u[n]...)
		if testForm.MatchString(n.name) && n.name != "TestMain" {
			tests[n.name], packages["./"+n.dir] = true, true
		}
	}

	run := "-run=^(" + strings.Join(slices.Sorted(maps.Keys(tests)), "|") + ")$"
	return append(slices.Sorted(maps.Keys(packages)), run), err
}

// read adds a file of tests, or of a package that supports tests.
func (u users) read(module fs.FS, file string) error {
	text, err := fs.ReadFile(module, file)
	if err != nil {
		return err
	}
	parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	dir := path.Dir(file)
	for _, declaration := range parsed.Decls {
		var declared []name
		for _, id := range namesOf(declaration) {
			declared = append(declared, name{dir, id.Name})
			if !strings.HasSuffix(file, "_test.go") {
				declared = append(declared, name{name: parsed.Name.Name + "." + id.Name})
			}
		}

		if method, ok := declaration.(*ast.FuncDecl); ok {
			method.Recv = nil // a type's helpers would otherwise reach all that shares their names
		}
		mentions := func(n name) { u[n] = append(u[n], declared...) }
		if strings.HasPrefix(string(text), "//go:build browser") { // the quick run doesn't even build it
			mentions(level)
		}

		for node := range ast.Preorder(declaration) {
			switch node := node.(type) {
			case *ast.Ident:
				mentions(name{dir, node.Name})
			case *ast.SelectorExpr:
				if pkg, ok := node.X.(*ast.Ident); ok {
					mentions(name{name: pkg.Name})
					mentions(name{name: pkg.Name + "." + node.Sel.Name})
				}
			}
		}
	}
	return nil
}

// namesOf returns what a declaration declares. An exported method counts as its type, because other packages may call it.
func namesOf(declaration ast.Decl) (names []*ast.Ident) {
	switch d := declaration.(type) {
	case *ast.FuncDecl:
		if d.Recv == nil || !d.Name.IsExported() {
			return []*ast.Ident{d.Name}
		}
		for node := range ast.Preorder(d.Recv.List[0].Type) {
			if id, ok := node.(*ast.Ident); ok {
				names = append(names, id)
			}
		}
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.ValueSpec:
				names = append(names, spec.Names...)
			case *ast.TypeSpec:
				names = append(names, spec.Name)
			}
		}
	}
	return names
}
