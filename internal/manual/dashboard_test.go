package manual

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

type panel struct {
	Title   string
	Type    string
	Targets []struct{ Expr string }
}

func readPanels(t *testing.T) []panel {
	t.Helper()
	var dashboard struct{ Panels []panel }
	if err := json.Unmarshal([]byte(readText(t, "monitoring/dashboard.json")), &dashboard); err != nil {
		t.Fatal(err)
	}
	return dashboard.Panels
}

// Two instances share the ledger lab, and a third has its own. Each reports 10 of everything.
func TestDashboardCountsEachLedgerOnce(t *testing.T) {
	t.Chdir(docs)
	slowtest.OnlyInCI(t)
	promtool := slowtest.Program(t, "promtool")
	var test strings.Builder
	test.WriteString("tests:\n- interval: 1m\n  input_series:\n")
	for _, series := range []string{
		`writ_requests_open{state="needs-approval"`, `writ_requests_open{state="approved"`,
		`writ_requests_open_oldest_seconds{state="needs-approval"`, `writ_bin_guests{state="waiting"`, `writ_bin_bytes{storage="tank"`,
		`writ_certificate_remaining_seconds{certificate="api"`, `writ_ops_in_flight{state="started"`,
	} {
		for instance, ledger := range map[string]string{"a": "lab", "b": "lab", "c": "office"} {
			fmt.Fprintf(&test, "  - {series: '%s,job=\"writ\",instance=%q,ledger=%q}', values: '10'}\n", series, instance, ledger)
		}
	}
	test.WriteString("  promql_expr_test:\n")
	want := map[string]int{
		"Requests to approve": 20, "Oldest to approve": 10, "Approved and waiting": 20, "Guests in the bin": 20, "Space in the bin": 20,
		"Next certificate expires in": 10, "Recycle bin by state": 20, "Recycle bin by storage": 20, "Certificates": 10, "In flight": 20,
	}
	variables := strings.NewReplacer("$job", "writ", "$instance", ".*")
	for _, p := range readPanels(t) {
		if value, found := want[p.Title]; found {
			query := variables.Replace(p.Targets[0].Expr)
			fmt.Fprintf(&test, "  - {expr: 'sum(%s)', exp_samples: [{value: %d}]}\n", query, value)
			delete(want, p.Title)
		}
	}
	if len(want) > 0 {
		t.Errorf("the dashboard lacks the panels %v", want)
	}
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, []byte(test.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
