//go:build slow || long

// Apifilter copies those lines of apidiff's report that are about the Go names that the Go guide supports. Run it in the folder of the
// last release, with the path of the guide as its argument. Only CI needs it, and the tag spares the quick tests its type checker.
package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"go/importer"
	"go/token"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

const module = "github.com/writ-pve/writ/"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "apifilter:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: apifilter GUIDE < REPORT")
	}
	guide, err := os.ReadFile(args[0]) //nolint:gosec // its user names the file
	if err != nil {
		return err
	}

	promised := promisesIn(string(guide))
	if len(promised) == 0 {
		return fmt.Errorf("%s has no table of supported names", args[0])
	}

	packages := importer.ForCompiler(token.NewFileSet(), "gc", openExportData)
	supported := make(surface)
	for path, names := range promised {
		pkg, err := packages.Import(module + path)
		if err != nil {
			return err
		}
		supported.addPackage(pkg, names)
	}

	report := bufio.NewScanner(os.Stdin)
	for report.Scan() {
		if supported.isAffectedBy(report.Text()) {
			fmt.Println(report.Text())
		}
	}
	return report.Err()
}

var (
	tableRow = regexp.MustCompile("(?m)^\\| `([a-z/]+)` \\| (.+) \\|$")
	goName   = regexp.MustCompile("`([A-Z]\\w*)`")
)

// promisesIn returns the names in the guide's table by package. A package without names is supported as a whole.
func promisesIn(guide string) map[string][]string {
	_, section, _ := strings.Cut(guide, "## What stays compatible")

	promised := make(map[string][]string)
	for _, row := range tableRow.FindAllStringSubmatch(section, -1) {
		promised[row[1]] = nil
		for _, name := range goName.FindAllStringSubmatch(row[2], -1) {
			promised[row[1]] = append(promised[row[1]], name[1])
		}
	}
	return promised
}

// openExportData returns what the compiler knows about a package.
func openExportData(path string) (io.ReadCloser, error) {
	list := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path) //nolint:gosec,noctx // the path is from the guide
	list.Stderr = os.Stderr

	file, err := list.Output()
	if err != nil {
		return nil, err
	}
	return os.Open(string(bytes.TrimSpace(file)))
}
