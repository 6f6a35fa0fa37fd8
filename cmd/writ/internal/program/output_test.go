//go:build slow || long

package program

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestBackupToStandardOutputNeedsIt(t *testing.T) {
	cmd, _, err := Build{}.Commands(&console.Console{Now: time.Now}).Find([]string{"backup"})
	if err == nil {
		err = cmd.ParseFlags([]string{"-"})
	}
	if err != nil {
		t.Fatal(err)
	}

	if !needsOutput(cmd) {
		t.Error("a lost backup would count as a success")
	}
}

func TestEveryCommandReadsOrChanges(t *testing.T) {
	changers := strings.Fields(`accept-rollback add add-key allow-account approve backup confirm copy cosign create decline demo destroy
		dismiss enrol eventstore freeze init invite keep keygen login logout manual pvesim rebuild-views rehearse remove renew request
		resolve restore revoke serve settle setup sign submit test trust unfreeze void withdraw`)

	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		if needsOutput(cmd) == slices.Contains(changers, cmd.Name()) {
			t.Errorf("add %s either to readers in output.go, or to this test", cmd.CommandPath())
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(Build{}.Commands(&console.Console{Now: time.Now}))
}
