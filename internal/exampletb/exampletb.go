// Package exampletb provides the testing.TB that Example functions lack.
package exampletb

import (
	"fmt"
	"os"
	"slices"
)

// A T collects clean-ups, and panics on errors.
type T struct{ cleanups []func() }

// Helper does nothing.
func (*T) Helper() {}

// Fatal panics.
func (*T) Fatal(args ...any) { panic(fmt.Sprint(args...)) }

// Cleanup registers a function for End.
func (e *T) Cleanup(f func()) { e.cleanups = append(e.cleanups, f) }

// End runs the registered functions, the last one first.
func (e *T) End() {
	for _, f := range slices.Backward(e.cleanups) {
		f()
	}
}

// Check panics if there is an error.
func (e *T) Check(err error) {
	if err != nil {
		e.Fatal(err)
	}
}

// Chdir changes the working folder until End.
func (e *T) Chdir(dir string) {
	before, err := os.Getwd()
	e.Check(err)
	e.Check(os.Chdir(dir))
	e.Cleanup(func() { e.Check(os.Chdir(before)) })
}
