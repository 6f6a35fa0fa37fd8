// Package slowtest keeps slow tests out of a plain go test ./..., which must finish within three minutes on two slow cores.
//
// A test is slow if it takes more than about a second. Call this package from the test function itself, not
// from a helper: that is how .ci/run finds the tests that it still has to run.
package slowtest

import (
	"flag"
	"os"
	"testing"
)

// Wanted reports whether slow tests run: in CI, and whenever -run selects tests.
func Wanted() bool {
	return os.Getenv("WRIT_CI") != "" || flag.Lookup("test.run").Value.String() != ""
}

// OnlyInCI skips a test unless slow tests are wanted.
func OnlyInCI(tb testing.TB) {
	tb.Helper()
	if !Wanted() {
		tb.Skip("takes seconds: set WRIT_CI=1, or select it with -run")
	}
}
