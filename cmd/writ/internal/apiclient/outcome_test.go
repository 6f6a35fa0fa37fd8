//go:build slow || long

package apiclient

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestFailureOnlySuggestsARetryThatCanHelp(t *testing.T) {
	for p, helps := range map[*route.Problem]bool{{}: true, {Halted: true}: false, {Damaged: true}: false} {
		var out strings.Builder
		Failure{Problem: p, Code: console.ExitTryAgain, again: "Keep it again."}.text(&out)
		if strings.Contains(out.String(), "Keep it again.") != helps {
			t.Errorf("halted: %t, damaged: %t: got %q", p.Halted, p.Damaged, &out)
		}
	}
}
