// Package slowtest reads the one switch that chooses tests and their cases, which is a build tag:
//
//	none  the quick tests, which need only Go
//	slow  also what CI runs for every change
//	long  also what takes many minutes
//
// The tests in the folders that packaging/levels_test.go lists have the constraint "slow || long", so that the quick level doesn't
// compile them. Elsewhere, a test is slow if it takes more than about a second, unless internal/manual/testdata/guarantees.txt names
// it as the guard of a guarantee.
package slowtest

import (
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// hasTag asks the test program for its tags. With a tagged file here, each level would compile all tests again.
func hasTag(tag string) bool {
	if level := os.Getenv("WRIT_TEST_LEVEL"); level != "" { // ignoring it would skip the tests that it asks for
		panic("unset WRIT_TEST_LEVEL, and run go test -tags " + level)
	}

	build, ok := debug.ReadBuildInfo()
	if !ok {
		panic("the test program has no build information, so its level is unknown")
	}
	return slices.ContainsFunc(build.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), tag)
	})
}

// Wanted reports whether the level is slow or long.
func Wanted() bool { return hasTag("slow") || LongWanted() }

// LongWanted reports whether the level is long.
func LongWanted() bool { return hasTag("long") }

// OnlyInCI skips a test at the quick level.
func OnlyInCI(tb testing.TB) {
	tb.Helper()
	if !Wanted() {
		tb.Skip("a slow test: add -tags slow to run it")
	}
}

// OnlyInLongRun skips a test unless the level is long.
func OnlyInLongRun(tb testing.TB) {
	tb.Helper()
	if !LongWanted() {
		tb.Skip("a long test: add -tags long to run it")
	}
}

// Need ends a test if the machine lacks what it needs. The test is skipped at the quick level, and fails at the others.
func Need(tb testing.TB, what string, has bool) {
	tb.Helper()
	switch {
	case has:
	case Wanted():
		tb.Fatalf("this test needs %s", what)
	default:
		tb.Skipf("this test needs %s", what)
	}
}

// Program returns the path of a program that a test needs, as in [Need].
func Program(tb testing.TB, name string) string {
	tb.Helper()
	path, err := exec.LookPath(name)
	Need(tb, "the program "+name, err == nil)
	return path
}
