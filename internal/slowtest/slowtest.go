// Package slowtest reads the one switch that chooses tests and their cases, the variable WRIT_TEST_LEVEL:
//
//	unset  the quick tests, which need only Go
//	slow   also what CI runs for every change
//	long   also what takes many minutes
//
// A test that takes more than about a second is slow, unless internal/manual/testdata/guarantees.txt names it as the
// guard of a guarantee.
package slowtest

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Variable is the name of the switch.
const Variable = "WRIT_TEST_LEVEL"

// level must read the variable on every call. go test only notices variables that running tests read, and would
// otherwise answer from its cache of another level.
func level() string {
	value := os.Getenv(Variable)
	switch value {
	case "", "slow", "long":
		return value
	default:
		panic(fmt.Sprintf("%s is %q: set it to slow or long, or unset it for the quick tests", Variable, value))
	}
}

// Wanted reports whether the level is slow or long.
func Wanted() bool { return level() != "" }

// LongWanted reports whether the level is long.
func LongWanted() bool { return level() == "long" }

// OnlyInCI skips a test at the quick level.
func OnlyInCI(tb testing.TB) {
	tb.Helper()
	if !Wanted() {
		tb.Skipf("a slow test: set %s=slow to run it", Variable)
	}
}

// OnlyInLongRun skips a test unless the level is long.
func OnlyInLongRun(tb testing.TB) {
	tb.Helper()
	if !LongWanted() {
		tb.Skipf("a long test: set %s=long to run it", Variable)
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
