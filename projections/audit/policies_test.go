package audit_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

func TestOnlyTheTemplateNeedsNoCopy(t *testing.T) {
	known, err := audit.PolicyDigest(policyDocument("100-199"))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		first    gate.PolicyDocument
		findings int
	}{
		"template":        {gate.PolicyDocument{Version: 1}, 0},
		"other skew":      {gate.PolicyDocument{Version: 1, ClockSkew: "1s"}, 1},
		"only people":     {gate.PolicyDocument{Version: 1, People: policyDocument("100-199").People}, 1},
		"only keyless op": {gate.PolicyDocument{Version: 1, Benign: policyDocument("100-199").Benign}, 1},
	} {
		r := newRecord(t)
		r.load(c.first)
		r.policy("100-199")
		got := verify(t, r.memory, audit.Options{Known: []op.Digest{known}})
		if got.FindingsByKind[audit.UnknownPolicy] != c.findings || len(got.Findings) != c.findings {
			t.Errorf("%s: got %+v, want %d findings", name, got.Findings, c.findings)
		}
	}
}

func TestReportGivesEachChangeOfTheRulesALine(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.policy("100-149")
	page := handIn(t, r.memory, period.Scope{})
	for _, change := range gate.Diff(policyDocument("100-199"), policyDocument("100-149")) {
		if !strings.Contains(page.html, "<p>"+change+"</p>") {
			t.Errorf("%q has no line of its own:\n%s", change, page.text)
		}
	}
}
