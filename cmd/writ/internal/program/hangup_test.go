//go:build slow || long

package program

import (
	"strings"
	"testing"
)

func TestOnlySetupAndRehearsalsCatchHangups(t *testing.T) {
	for line, want := range map[string]bool{"setup --yes": true, "--json rehearse": true, "serve --config setup": false} {
		if got := cleansUpHost(strings.Fields(line)); got != want {
			t.Errorf("writ %s: got %t", line, got)
		}
	}
}
