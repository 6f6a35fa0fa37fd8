// Typecheck prints the first type error in one changed file of a package. It reads a change as JSON from standard input.
// It is a program of its own so that the tests only compile go/types if they run it.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
)

type change struct {
	Package struct {
		ImportPath, Dir string
		GoFiles         []string
	}
	Compiled   map[string]string // the export data's files, by import path
	Name, Text string            // of the changed file
}

func main() {
	var c change
	err := json.NewDecoder(os.Stdin).Decode(&c)
	if err == nil {
		err = c.check()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (c change) check() error {
	files := token.NewFileSet()
	changed, err := parser.ParseFile(files, c.Name, c.Text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}

	syntax := []*ast.File{changed}
	for _, name := range c.Package.GoFiles {
		if name == filepath.Base(c.Name) {
			continue
		}

		f, err := parser.ParseFile(files, filepath.Join(c.Package.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok {
				fn.Body = nil // the changed file doesn't depend on it
			}
		}
		syntax = append(syntax, f)
	}

	var first error
	config := types.Config{
		Importer: importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(c.Compiled[path]) }),
		Error: func(err error) {
			// Without their bodies, the other files import more than they use.
			if e, ok := errors.AsType[types.Error](err); ok && files.Position(e.Pos).Filename == c.Name && first == nil {
				first = err
			}
		},
	}
	_, _ = config.Check(c.Package.ImportPath, files, syntax, nil) // Error receives them all
	return first
}
