//go:build slow || long

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEveryPartOfWritHasItsLicence(t *testing.T) {
	packages, err := list("../../cmd/writ", "linux", "amd64")
	if err != nil {
		t.Fatal(err)
	}
	// Some distributions of Go keep its licence elsewhere. Releases are built with Go's own.
	var modules []linkedPackage
	for _, p := range packages {
		if !p.Standard {
			modules = append(modules, p)
		}
	}
	var notices strings.Builder
	if err := write(&notices, modules); err != nil {
		t.Fatal(err)
	}
	for _, p := range modules {
		heading := "\n==== " + strings.TrimSpace(p.Module.Path+" "+p.Module.Version) + ": "
		if !strings.Contains(notices.String(), heading) {
			t.Errorf("the notices lack %s", p.Module.Path)
		}
	}
	for _, want := range []string{"SIL OPEN FONT LICENSE", "Apache License", "Redistribution and use in source and binary forms"} {
		if !strings.Contains(notices.String(), want) {
			t.Errorf("the notices lack %q", want)
		}
	}
}

// module creates a module with these files. It returns the package in its folder "copied".
func module(t *testing.T, files ...string) linkedPackage {
	t.Helper()
	root := t.TempDir()
	p := linkedPackage{Dir: filepath.Join(root, "copied")}
	p.Module.Path, p.Module.Version, p.Module.Dir = "example.org/lib", "v1.0.0", root
	for _, name := range files {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("text of "+name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func TestOnlyLicencesOfLinkedCodeArePrinted(t *testing.T) {
	p := module(t, "LICENSE", "NOTICE.txt", "copied/COPYING", "copied/license.go", "unused/LICENSE")
	var notices strings.Builder
	if err := write(&notices, []linkedPackage{p, p}); err != nil {
		t.Fatal(err)
	}
	_, got, _ := strings.Cut(notices.String(), "\n\n")
	want := "==== example.org/lib v1.0.0: LICENSE\n\ntext of LICENSE\n\n" +
		"==== example.org/lib v1.0.0: NOTICE.txt\n\ntext of NOTICE.txt\n\n" +
		"==== example.org/lib v1.0.0: copied/COPYING\n\ntext of copied/COPYING\n"
	if got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestModuleWithoutLicenceIsRejected(t *testing.T) {
	var notices strings.Builder
	err := write(&notices, []linkedPackage{module(t, "copied/code.go")})
	if err == nil || !strings.Contains(err.Error(), "example.org/lib v1.0.0 has no licence file") {
		t.Errorf("got %v, want an error that names the module", err)
	}
}
