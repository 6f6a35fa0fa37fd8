//go:build slow || long

package main

import (
	"go/types"
	"regexp"
	"strings"
)

// A surface is a set of supported names, such as "domain/op.Intent". It also has the paths of their packages.
type surface map[string]bool

// addPackage adds some names of a package, or all if there are none. It skips those that are newer than the package.
func (s surface) addPackage(pkg *types.Package, names []string) {
	if len(names) == 0 {
		names = pkg.Scope().Names()
	}
	for _, name := range names {
		if object := pkg.Scope().Lookup(name); object != nil && object.Exported() {
			s.addType(object.Type()) // first, because it skips a type that has been added
			s.add(object)
		}
	}
}

// add adds a name of this module, and reports whether it is new.
func (s surface) add(object types.Object) bool {
	if object.Pkg() == nil {
		return false
	}

	path, isOurs := strings.CutPrefix(object.Pkg().Path(), module)
	name := path + "." + object.Name()
	if !isOurs || s[name] {
		return false
	}

	s[path], s[name] = true, true
	return true
}

// addType adds the named types that a program can reach through a type.
func (s surface) addType(t types.Type) {
	switch t := t.(type) {
	case *types.Alias:
		s.add(t.Obj())
		s.addType(types.Unalias(t))
	case *types.Named:
		s.addNamed(t)
	case *types.Map:
		s.addType(t.Key())
		s.addType(t.Elem())
	case interface{ Elem() types.Type }:
		s.addType(t.Elem())
	case *types.Signature:
		s.addType(t.Params())
		s.addType(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			s.addType(v.Type())
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				s.addType(field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			s.addType(method.Type())
		}
	}
}

// addNamed adds a type with its constants, and what its fields and methods lead to.
func (s surface) addNamed(t *types.Named) {
	for argument := range t.TypeArgs().Types() {
		s.addType(argument)
	}
	if !s.add(t.Obj()) {
		return
	}

	s.addType(t.Underlying())
	for method := range t.Methods() {
		if method.Exported() {
			s.addType(method.Type())
		}
	}

	scope := t.Obj().Pkg().Scope()
	for _, name := range scope.Names() {
		if constant, ok := scope.Lookup(name).(*types.Const); ok && constant.Type() == t {
			s.add(constant)
		}
	}
}

var (
	changedName    = regexp.MustCompile(`^- \./([\w/]+)\.(?:\(\*?)?(\w+)`)
	removedPackage = regexp.MustCompile(`^- package ` + regexp.QuoteMeta(module) + `([\w/]+): removed`)
)

// isAffectedBy reports whether a line of apidiff's report is about a supported name. A line in an unknown form counts, because it may be
// an error.
func (s surface) isAffectedBy(line string) bool {
	if m := changedName.FindStringSubmatch(line); m != nil {
		return s[m[1]+"."+m[2]]
	}
	if m := removedPackage.FindStringSubmatch(line); m != nil {
		return s[m[1]]
	}
	return true
}
