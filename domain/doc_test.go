package domain

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const importPrefix = "github.com/writ-pve/writ/domain/"

// A group is an item of the list in doc.go.
type group struct {
	rank int
	name string
}

// groups holds the group of each folder that doc.go lists.
type groups map[string]group

func readGroups(t *testing.T) groups {
	t.Helper()
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	all := groups{}
	for rank, item := range regexp.MustCompile(`(?m)^//  \d+\. (\w+) \(([^)]+)\):`).FindAllStringSubmatch(string(doc), -1) {
		for folder := range strings.SplitSeq(item[2], ", ") {
			if earlier, listed := all[folder]; listed {
				t.Errorf("doc.go lists %s in both %s and %s", folder, earlier.name, item[1])
			}
			all[folder] = group{rank, item[1]}
		}
	}
	return all
}

// of returns the group of a folder, or that of its nearest listed parent.
func (all groups) of(folder string) (group, bool) {
	for ; folder != "."; folder = path.Dir(folder) {
		if g, listed := all[folder]; listed {
			return g, true
		}
	}
	return group{}, false
}

// readImports returns the folders of domain that each source file imports. Tests may import any group.
func readImports(t *testing.T) map[string][]string {
	t.Helper()
	imports := map[string][]string{}
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, _ fs.DirEntry, err error) error {
		isSource := strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go")
		if err != nil || !isSource {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range parsed.Imports {
			imported, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
			if folder, inDomain := strings.CutPrefix(imported, importPrefix); inDomain {
				imports[file] = append(imports[file], folder)
			}
		}
		return nil
	})
	if err != nil || len(imports) == 0 {
		t.Fatalf("found imports in %d files: %v", len(imports), err)
	}
	return imports
}

func TestEveryFolderHasAGroup(t *testing.T) {
	all := readGroups(t)
	entries, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if _, listed := all[e.Name()]; e.IsDir() && !listed {
			t.Errorf("domain/%s has no group: add it to one in domain/doc.go", e.Name())
		}
	}
	for folder := range all {
		if _, err := os.Stat(folder); err != nil {
			t.Errorf("domain/doc.go lists a folder that doesn't exist: %v", err)
		}
	}
}

func TestGroupsImportOnlyEarlierGroups(t *testing.T) {
	all := readGroups(t)
	for file, imports := range readImports(t) {
		own, listed := all.of(path.Dir(file))
		for _, folder := range imports {
			if other, _ := all.of(folder); listed && other.rank > own.rank {
				t.Errorf("domain/%s (group %s) imports %s from the later group %s: see domain/doc.go", file, own.name, folder, other.name)
			}
		}
	}
}
