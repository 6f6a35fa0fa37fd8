package audit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections/audit"
)

func TestFindingsAreDocumented(t *testing.T) {
	var table strings.Builder
	table.WriteString("| kind | means |\n| --- | --- |\n")
	for _, k := range audit.Kinds() {
		fmt.Fprintf(&table, "| `%s` | %s |\n", k, k.Meaning())
	}
	golden.CompareSection(t, "../../docs/audit.md", "findings", table.String())
}
