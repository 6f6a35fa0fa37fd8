//go:build slow || long

package console

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestOrdinaryRunRegistersNoCompletion(t *testing.T) {
	cmd := new(cobra.Command)
	cmd.Flags().String("state", "", "")

	Complete(cmd, "state", []string{"failed"})

	if _, isRegistered := cmd.GetFlagCompletionFunc("state"); isRegistered {
		t.Error("the flag is registered, so Cobra will never free it")
	}
}
