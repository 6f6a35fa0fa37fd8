package audit_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/projections/audit"
)

// The auditor routes events by its own rules, which must agree with the catalogue.
func TestAuditorKnowsEveryTypeInCatalog(t *testing.T) {
	isUnexpected := func(stream string, row catalog.Row) bool {
		r := newRecord(t)
		r.journal(stream, "correlation", row.Type, struct{}{})
		report := verify(t, r.memory, audit.Options{})
		return slices.ContainsFunc(report.Findings, func(f audit.Finding) bool { return f.Kind == audit.UnknownEvent })
	}
	for _, row := range catalog.Rows() {
		stream := row.Stream
		switch {
		case stream == "guest-":
			stream += "105"
		case strings.HasSuffix(stream, "-"):
			stream += strings.Repeat("ab", 16)
		}
		if isUnexpected(stream, row) {
			t.Errorf("the auditor doesn't expect %s in %s: see route in projections/audit/dispatch.go", row.Type, stream)
		}
		if !isUnexpected("elsewhere", row) {
			t.Errorf("the auditor ignores %s in a foreign stream: see ours in projections/audit/dispatch.go", row.Type)
		}
	}
}
