// Notices prints the licences of everything that is linked into a program: the standard library, other modules, and
// embedded files such as fonts. Most of these licences require that their text is shipped with the program.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// licenceFile matches LICENSE, LICENSE.txt, COPYING, NOTICE, PATENTS, font-LICENSE.txt and the like, but no source file.
var licenceFile = regexp.MustCompile(`(?i)^(.*[-_])?((un)?licen[cs]e|copying|copyright|notice|patents)([-_][\w-]*|\.txt|\.md)?$`)

// A linkedPackage is what go list says about a package.
type linkedPackage struct {
	Dir        string
	ImportPath string
	Standard   bool
	EmbedFiles []string
	Module     struct {
		Path, Version, Dir string
	}
}

// A part is a module or the standard library.
type part struct {
	root     string
	licences map[string]bool // paths of files
}

func main() {
	system := flag.String("os", runtime.GOOS, "the program's operating system")
	arch := flag.String("arch", runtime.GOARCH, "the program's architecture")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: notices [-os SYSTEM] [-arch ARCH] PACKAGE")
		os.Exit(2)
	}
	packages, err := list(flag.Arg(0), *system, *arch)
	if err == nil {
		err = write(os.Stdout, packages)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "notices:", err)
		os.Exit(1)
	}
}

// list returns the packages that are linked into a program.
func list(program, system, arch string) ([]linkedPackage, error) {
	const fields = "-json=Dir,ImportPath,Standard,EmbedFiles,Module"
	cmd := exec.Command("go", "list", "-deps", fields, program) //nolint:gosec // the developer names the program
	cmd.Env = append(os.Environ(), "GOOS="+system, "GOARCH="+arch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", program, err)
	}
	var packages []linkedPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p linkedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// write prints the licences in the order of their parts' names. It fails if a part has none.
func write(out io.Writer, packages []linkedPackage) error {
	parts, err := partsOf(packages)
	if err != nil {
		return err
	}

	var text strings.Builder
	text.WriteString("This program contains the following parts, under the following terms.\n")
	text.WriteString("The source of each Go module is at https://pkg.go.dev/NAME@VERSION.\n")
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		p := parts[name]
		if len(p.licences) == 0 {
			return fmt.Errorf("%s has no licence file in %s: find out whether it may be shipped", name, p.root)
		}

		for _, file := range slices.Sorted(maps.Keys(p.licences)) {
			terms, err := os.ReadFile(file) //nolint:gosec // the file belongs to a linked module
			if err != nil {
				return err
			}
			inPart := filepath.ToSlash(strings.TrimPrefix(file, p.root+string(filepath.Separator)))
			fmt.Fprintf(&text, "\n==== %s: %s\n\n%s\n", name, inPart, bytes.TrimRight(terms, " \r\n"))
		}
	}

	_, err = io.WriteString(out, text.String())
	return err
}

// partsOf groups the packages by their module, and finds their licences.
func partsOf(packages []linkedPackage) (map[string]part, error) {
	parts := make(map[string]part)
	for _, p := range packages {
		name := strings.TrimSpace(p.Module.Path + " " + p.Module.Version)
		if p.Standard {
			name = "The Go standard library"
		}
		if _, seen := parts[name]; !seen {
			parts[name] = part{root: p.root(), licences: make(map[string]bool)}
		}
		files, err := p.licences()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", p.Dir, err)
		}
		for _, file := range files {
			parts[name].licences[file] = true
		}
	}
	return parts, nil
}

// root returns the folder of the package's module, or of Go itself.
func (p linkedPackage) root() string {
	if p.Standard {
		return strings.TrimSuffix(p.Dir, filepath.FromSlash("/src/"+p.ImportPath))
	}
	return p.Module.Dir
}

// licences returns the licence files that the package embeds, and those in its folder and the folders above it.
// Code that a module has copied from elsewhere often has its own licence in a subfolder.
func (p linkedPackage) licences() ([]string, error) {
	root := p.root()
	if root == "" || !strings.HasPrefix(p.Dir, root) {
		return nil, errors.New("the package is outside its module")
	}
	var files []string
	for _, embedded := range p.EmbedFiles {
		if licenceFile.MatchString(filepath.Base(embedded)) {
			files = append(files, filepath.Join(p.Dir, embedded))
		}
	}
	for dir := p.Dir; len(dir) >= len(root); dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			if !entry.IsDir() && licenceFile.MatchString(entry.Name()) {
				files = append(files, filepath.Join(dir, entry.Name()))
			}
		}
	}
	return files, nil
}
