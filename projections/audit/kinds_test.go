package audit_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/projections/audit"
)

// Programs read the kinds from the audit's JSON.
func TestKindsOfFindingsStay(t *testing.T) {
	var list strings.Builder
	for _, k := range audit.Kinds() {
		fmt.Fprintf(&list, "%s: %s\n", k, k.Meaning())
	}
	golden.Compare(t, "testdata/findings.txt", list.String())
}
