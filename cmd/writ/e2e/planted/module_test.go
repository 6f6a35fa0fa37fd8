package planted

import (
	"bytes"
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
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
)

// A module is the program's source, parsed.
type module struct {
	files    *token.FileSet
	packages []*pkg
	imports  types.Importer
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
	cmd := exec.Command("go", "list", "-deps", "-export", "-json=ImportPath,Dir,Export,Module,GoFiles,TestGoFiles,XTestGoFiles", "./...")
	cmd.Dir = root
	out, err := cmd.Output()
	if failed := (*exec.ExitError)(nil); errors.As(err, &failed) {
		return nil, fmt.Errorf("%s: %s", cmd, failed.Stderr)
	} else if err != nil {
		return nil, err
	}
	m := &module{files: token.NewFileSet()}
	compiled := make(map[string]string)
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		p := new(pkg)
		if err := d.Decode(p); err != nil {
			return nil, err
		}
		compiled[p.ImportPath] = p.Export
		if p.Module != nil && p.Module.Main {
			if err := m.parse(p); err != nil {
				return nil, err
			}
		}
	}
	m.imports = importer.ForCompiler(m.files, "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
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
	file int // of in.syntax
	node ast.Node
}

// places returns all places of a mistake in the module.
func (m *module) places(x mistake) (found []place, functions int) {
	for _, p := range m.packages {
		for i, f := range p.syntax {
			for _, d := range f.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if !ok || fn.Body == nil || f.Name.Name+"."+fn.Name.Name != x.in {
					continue
				}
				functions++
				for _, n := range x.change.find(fn.Body, x.change.names) {
					found = append(found, place{p, i, n})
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

// compiles says what is wrong with the changed file, if anything.
func (m *module) compiles(at place, name, text string) error {
	f, err := parser.ParseFile(m.files, name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	syntax := slices.Clone(at.in.syntax)
	for i := range syntax {
		syntax[i] = declarations(syntax[i])
	}
	syntax[at.file] = f
	var wrong error
	config := types.Config{Importer: m.imports, Error: func(err error) {
		// Without their bodies the other files import more than they use.
		if e := (types.Error{}); errors.As(err, &e) && e.Fset.Position(e.Pos).Filename == name && wrong == nil && e.Pos >= f.FileStart {
			wrong = err
		}
	}}
	_, _ = config.Check(at.in.ImportPath, m.files, syntax, nil) // Error has them all
	return wrong
}

// declarations returns a file without the bodies of its functions, which nothing in other
// files depends on.
func declarations(f *ast.File) *ast.File {
	brief := *f
	brief.Decls = slices.Clone(f.Decls)
	for i, d := range brief.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok {
			head := *fn
			head.Body = nil
			brief.Decls[i] = &head
		}
	}
	return &brief
}

// packageOf returns the package whose test is to notice a mistake: the one that the mistake
// is in, or the only one that has a test of this name.
func (m *module) packageOf(test string, at place) (*pkg, error) {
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
