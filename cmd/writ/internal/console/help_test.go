//go:build slow || long

package console

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestHelpIsWrapped(t *testing.T) {
	cmd := &cobra.Command{
		Use: "try", Run: func(*cobra.Command, []string) {},
		Long: `This paragraph was wrapped for the code, where lines may have one hundred columns, and so it has to
be wrapped again.

Exit codes:
  0  the command has done all that it was asked to do, and there is nothing left for you to do
  1  it failed`,
		Example: `  writ request --class snapshot-rollback --qemu 105 --wait --reason 'OPS-124: undo the upgrade' \
      --snapshot before`,
	}
	cmd.Flags().String("a-flag-with-a-long-name", "", "its text begins on the next line, because the name needs the room")
	var out strings.Builder
	cmd.SetOut(&out)
	help(cmd, nil)
	const want = `This paragraph was wrapped for the code, where lines may have one hundred
columns, and so it has to be wrapped again.

Exit codes:
  0  the command has done all that it was asked to do, and there is nothing left
     for you to do
  1  it failed

Usage:
  try [flags]

Examples:
  writ request --class snapshot-rollback --qemu 105 --wait \
      --reason 'OPS-124: undo the upgrade' --snapshot before

Flags:
      --a-flag-with-a-long-name string
                              its text begins on the next line, because the name
                              needs the room
`
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}

func TestHelpWrapsListItemsAsAWhole(t *testing.T) {
	words := strings.Repeat("word ", 17) + "word"
	cmd := &cobra.Command{Use: "x", Long: "It asks\n\n  1. " + words + "\n     " + words + "\n     end\n  2. more"}
	var out strings.Builder
	cmd.SetOut(&out)
	help(cmd, nil)
	row := strings.Repeat("word ", 14) + "word\n"
	if want := "  1. " + row + "     " + row + "     word word word word word word end\n  2. more\n"; !strings.Contains(out.String(), want) {
		t.Errorf("got\n%s\nwant\n%s", out.String(), want)
	}
}
