//go:build slow || long

package doctor

import (
	"bytes"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// There are colours, but no control characters from the host or policy.
func TestTextOnTerminal(t *testing.T) {
	var out bytes.Buffer
	d := Diagnosis{
		Checks:   []Finding{{Check: "api", State: Fail, Found: "answered \x1b[2J\r", Remedy: "look\nthere"}},
		Commands: []string{"pveum role add X --privs 'VM.Audit'"},
	}
	d.text(console.SafeWriter{W: &out}, palette(true), true)
	want := "\x1b[31;1mfail\x1b[0m  api  answered ·[2J·\n           -> look\n              there\n\n" +
		"Run these commands as root on any node.\nThey give writ only the rights that it needs for the policy.\n\n" +
		"  pveum role add X --privs 'VM.Audit'\n\n" +
		"0 checks passed, 0 warnings, 1 failure.\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestBriefTextPutsProblemsFirstAndCountsTheRest(t *testing.T) {
	var out bytes.Buffer
	d := Diagnosis{Checks: []Finding{
		{Check: "api", State: OK, Found: "fine"}, {Check: "page", State: Warn, Found: "odd"}, {Check: "ledger", State: Fail, Found: "broken"},
	}}
	d.text(console.SafeWriter{W: &out}, palette(false), true)
	want := "fail  ledger  broken\nwarn  page    odd\n\n1 check passed, 1 warning, 1 failure.\nTo see every check: writ doctor --all\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
