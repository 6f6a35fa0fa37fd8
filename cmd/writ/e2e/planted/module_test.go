//go:build slow || long

package planted

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// A module is the program's source, parsed.
type module struct {
	files    *token.FileSet
	packages []*pkg
	compiled map[string]string // the export data's files, by import path
}

// A pkg is one package of the program.
type pkg struct {
	ImportPath, Dir, Export            string
	Module                             *struct{ Main bool }
	GoFiles, TestGoFiles, XTestGoFiles []string
	syntax                             []*ast.File
	tests                              map[string]bool
}

// load parses every package, once. The go command says which files belong to them here,
// and has compiled what they import.
var load = sync.OnceValues(func() (*module, error) {
	cmd := exec.Command("go", "list", "-tags=slow", "-deps", "-export", "-json=ImportPath,Dir,Export,Module,GoFiles,TestGoFiles,XTestGoFiles", "./...")
	cmd.Dir = root
	out, err := cmd.Output()
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
		return nil, fmt.Errorf("%s: %s", cmd, failed.Stderr)
	} else if err != nil {
		return nil, err
	}
	m := &module{files: token.NewFileSet(), compiled: make(map[string]string)}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		p := new(pkg)
		if err := d.Decode(p); err != nil {
			return nil, err
		}
		m.compiled[p.ImportPath] = p.Export
		if p.Module != nil && p.Module.Main {
			if err := m.parse(p); err != nil {
				return nil, err
			}
		}
	}
	return m, nil
})

func (m *module) parse(p *pkg) error {
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(m.files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		p.syntax = append(p.syntax, f)
	}
	p.tests = make(map[string]bool)
	for _, name := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
		text, err := os.ReadFile(filepath.Join(p.Dir, name))
		if err != nil {
			return err
		}
		for _, test := range testFunction.FindAllSubmatch(text, -1) {
			p.tests[string(test[1])] = true
		}
	}
	m.packages = append(m.packages, p)
	return nil
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w*)\(`)

// A place is where a mistake can be made.
type place struct {
	in   *pkg
	node ast.Node
}

// places returns all places of a mistake in the module.
func (m *module) places(x mistake) (found []place, functions int) {
	for _, p := range m.packages {
		for _, f := range p.syntax {
			for _, d := range f.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if !ok || fn.Body == nil || f.Name.Name+"."+fn.Name.Name != x.in {
					continue
				}
				functions++
				for _, n := range x.change.find(fn.Body, x.change.names) {
					found = append(found, place{p, n})
				}
			}
		}
	}
	return found, functions
}

// changed returns a file's name, and its text with the mistake.
func (m *module) changed(at place, c change) (name, text string, err error) {
	name = m.files.Position(at.node.Pos()).Filename
	data, err := os.ReadFile(name)
	if err != nil {
		return "", "", err
	}
	between := func(from, to token.Pos) string {
		return string(data[m.files.Position(from).Offset:m.files.Position(to).Offset])
	}
	var mistaken string
	if p, ok := at.node.(pair); ok {
		mistaken = between(p.second.Pos(), p.second.End()) + between(p.first.End(), p.second.Pos()) + between(p.first.Pos(), p.first.End())
	} else {
		mistaken = c.write(between(at.node.Pos(), at.node.End()))
	}
	return name, string(data[:m.files.Position(at.node.Pos()).Offset]) + mistaken +
		string(data[m.files.Position(at.node.End()).Offset:]), nil
}

// compiles returns the first type error in the changed file, or nil.
func (m *module) compiles(at place, name, text string) error {
	input, err := json.Marshal(map[string]any{"Package": at.in, "Compiled": m.compiled, "Name": name, "Text": text})
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "run", "./testdata/typecheck")
	cmd.Stdin = bytes.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

// packageOf returns the package whose test is to notice a mistake: the one that the mistake
// is in, or the only one that has a test of this name.
func (m *module) packageOf(test string, at place) (*pkg, error) {
	test, _, _ = strings.Cut(test, "/")
	if at.in.tests[test] {
		return at.in, nil
	}
	var with []*pkg
	for _, p := range m.packages {
		if p.tests[test] {
			with = append(with, p)
		}
	}
	if len(with) != 1 {
		return nil, fmt.Errorf("%s is in %d packages", test, len(with))
	}
	return with[0], nil
}
