// Package slowtest keeps slow tests out of a plain go test ./..., which must finish within three minutes.
package slowtest

import (
	"os"
	"testing"
)

// OnlyInCI skips a test unless WRIT_CI is set. The step "long tests" of .ci/run must name the test or its package.
func OnlyInCI(tb testing.TB) {
	tb.Helper()
	if os.Getenv("WRIT_CI") == "" {
		tb.Skip("takes seconds: set WRIT_CI=1")
	}
}
