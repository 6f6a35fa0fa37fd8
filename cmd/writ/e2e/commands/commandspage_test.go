//go:build slow || long

package commands

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/internal/golden"
)

func TestCommandsPageIsCurrent(t *testing.T) {
	t.Parallel()
	path := filepath.Join(repository, "docs", "commands.md")
	const endOfProse = "-update -->\n"
	prose, _, found := strings.Cut(read(t, path), endOfProse)
	if !found {
		t.Fatalf("%s lacks the comment before its table", path)
	}

	var table strings.Builder
	table.WriteString("\n| command | use it to |\n| --- | --- |\n")
	listCommands(&table, newRootCmd(&console.Console{}))
	golden.Compare(t, path, prose+endOfProse+table.String())
}

// listCommands writes a row for each command below a parent, in alphabetical order.
func listCommands(table *strings.Builder, parent *cobra.Command) {
	for _, c := range parent.Commands() {
		fmt.Fprintf(table, "| `%s` | %s |\n", c.CommandPath(), strings.ReplaceAll(c.Short, "|", `\|`))
		listCommands(table, c)
	}
}
