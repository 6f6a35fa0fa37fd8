//go:build slow || long

package program

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestGroupsOnlyListCommands(t *testing.T) {
	root := Build{}.Commands(&console.Console{})
	for _, g := range groups {
		for _, name := range g.commands {
			if !slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == name && !c.Hidden }) {
				t.Errorf("%s lists %s, which is no command", g.title, name)
			}
		}
	}
}

func TestNoServiceOnWindows(t *testing.T) {
	t.Parallel()
	for command, refused := range map[string]bool{
		"demo": true, "setup": true, "init site": true, "serve": true, "version": false, "keygen --help": false,
	} {
		var out bytes.Buffer
		root := Build{Number: "1.2.3"}.Commands(&console.Console{Out: &out, Err: &out})
		refuseServices(root)
		root.SetArgs(strings.Fields(command))
		root.SetOut(&out)
		if err := root.ExecuteContext(t.Context()); (err != nil && strings.Contains(err.Error(), "does not work on Windows")) != refused {
			t.Errorf("writ %s on Windows: %v, want it refused: %v", command, err, refused)
		}
	}
}
