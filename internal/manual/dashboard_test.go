//go:build slow || long

package manual

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

type panel struct {
	Title   string
	Type    string
	Targets []struct {
		Expr    string
		Instant bool
	}
	FieldConfig struct {
		Defaults struct{ Thresholds struct{ Steps []step } }
	}
}

type step struct {
	Color string
	Value int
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
	runQueries(t, promtool, test.String())
}

func runQueries(t *testing.T, promtool, test string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "test.yaml")
	if err := os.WriteFile(file, []byte(test), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// A range query would keep a dead service's last value, and Grafana shows "No data" in the base colour.
func TestDashboardTilesAreNotGreenWithoutData(t *testing.T) {
	t.Chdir(docs)
	for _, p := range readPanels(t) {
		steps := p.FieldConfig.Defaults.Thresholds.Steps
		if p.Type == "stat" && (!p.Targets[0].Instant || len(steps) == 0 || steps[0].Color == "green") {
			t.Errorf("got %+v, want an instant query, and another base colour than green", p)
		}
	}
}

func TestDashboardBeginsWithWhatIsWrong(t *testing.T) {
	t.Chdir(docs)
	promtool := slowtest.Program(t, "promtool")
	// One minute each: all is well, a bypass, a dead service, and no target at all.
	test := `tests:
- interval: 1m
  input_series:
  - {series: 'up{job="writ",instance="a"}', values: '1 1 0 stale'}
  - {series: 'writ_attention_entries{job="writ",instance="a",kind="bypassed"}', values: '0 1 stale'}
  - {series: 'writ_attention_entries{job="writ",instance="a",kind="building"}', values: '1 1 stale'}
  promql_expr_test:
`
	for i, colours := range []string{"green green red red", "green red", "green red"} {
		p := readPanels(t)[1+i]
		query, steps := strings.NewReplacer("$job", "writ", "$instance", ".*").Replace(p.Targets[0].Expr), p.FieldConfig.Defaults.Thresholds.Steps
		for minute, colour := range strings.Fields(colours) {
			value := steps[slices.IndexFunc(steps, func(s step) bool { return s.Color == colour })].Value
			test += fmt.Sprintf("  - {expr: '%s', eval_time: %dm, exp_samples: [{value: %d}]}\n", query, minute, value)
		}
	}
	runQueries(t, promtool, test)
}

// Over 30 days, Grafana asks for one point an hour. A fixed window of minutes would miss most events.
func TestDashboardShowsRareEventsOverAMonth(t *testing.T) {
	t.Chdir(docs)
	promtool := slowtest.Program(t, "promtool")
	variables := strings.NewReplacer("$job", "writ", "$instance", ".*", "$__rate_interval", "61m")

	var series, queries strings.Builder
	for _, metric := range []string{"writ_ops_ended_total", "writ_refusals_total", "writ_host_errors_total"} {
		// One event, in the middle of an hour.
		fmt.Fprintf(&series, "  - {series: '%s{job=\"writ\",instance=\"a\"}', values: '0x90 1x90'}\n", metric)

		panels := readPanels(t)
		at := slices.IndexFunc(panels, func(p panel) bool { return len(p.Targets) > 0 && strings.Contains(p.Targets[0].Expr, metric) })
		query := variables.Replace(panels[at].Targets[0].Expr)
		fmt.Fprintf(&queries, "  - {expr: 'count((%s) > 0)', eval_time: 2h, exp_samples: [{value: 1}]}\n", query)
	}
	runQueries(t, promtool, "tests:\n- interval: 1m\n  input_series:\n"+series.String()+"  promql_expr_test:\n"+queries.String())
}
