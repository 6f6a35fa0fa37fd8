package console

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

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
