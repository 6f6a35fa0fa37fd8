//go:build !browser

package browser

import (
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

// Without this test, a slow run would pass although it has opened no browser.
func TestSlowRunHasBrowserTag(t *testing.T) {
	if slowtest.Wanted() {
		t.Error("add -tags browser to build the tests that drive Chromium")
	}
}
