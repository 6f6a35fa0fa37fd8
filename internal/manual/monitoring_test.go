//go:build slow || long

package manual

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

var (
	alertForm  = regexp.MustCompile(`(?m)^ +- alert: (\w+)$`)
	metricForm = regexp.MustCompile(`writ_[a-z_]+`)
)

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// Each alert has a Prometheus test and a runbook.
func TestAlertsHaveTestsAndRunbooks(t *testing.T) {
	t.Chdir(docs)
	rules, tries := readText(t, "monitoring/alerts.yaml"), readText(t, "monitoring/alerts_test.yaml")
	var alerts []string
	for _, m := range alertForm.FindAllStringSubmatch(rules, -1) {
		name := m[1]
		alerts = append(alerts, name)
		if !strings.Contains(rules, "/docs/runbooks/"+name+".md\n") {
			t.Errorf("%s: its annotation does not link to its page", name)
		}
		if text := readText(t, "runbooks/"+name+".md"); !strings.HasPrefix(text, "# "+name+": ") {
			t.Errorf("%s: the page begins with %.60q", name, text)
		}
		if !strings.Contains(tries, "  - name: "+name+"\n") {
			t.Errorf("%s: alerts_test.yaml has no test for it", name)
		}
	}
	pages, err := filepath.Glob("runbooks/*.md")
	if err != nil || len(pages) != len(alerts) || len(alerts) == 0 {
		t.Errorf("%d pages for %d alerts (error %v)", len(pages), len(alerts), err)
	}
	slowtest.Program(t, "promtool") // Debian has it in the package prometheus
	for _, check := range [][]string{{"test", "rules", "alerts_test.yaml"}, {"check", "config", "--syntax-only", "prometheus.yaml"}} {
		cmd := exec.Command("promtool", check...)
		cmd.Dir = "monitoring"
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", strings.Join(check, " "), err, out)
		}
	}
}

// A renamed metric would leave a panel empty and an alert silent.
func TestAlertsAndDashboardUseExistingMetrics(t *testing.T) {
	t.Chdir(docs)
	var there []string
	sources, err := filepath.Glob("../adapters/metrics/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range sources {
		if !strings.HasSuffix(s, "_test.go") {
			there = append(there, metricForm.FindAllString(readText(t, s), -1)...)
		}
	}
	dashboard := readText(t, "monitoring/dashboard.json")
	if !json.Valid([]byte(dashboard)) {
		t.Error("dashboard.json is not JSON")
	}
	for _, name := range metricForm.FindAllString(readText(t, "monitoring/alerts.yaml")+dashboard, -1) {
		plain := name
		for _, suffix := range []string{"_bucket", "_count", "_sum"} {
			plain = strings.TrimSuffix(plain, suffix)
		}
		if !slices.Contains(there, plain) {
			t.Errorf("%s: there is no such metric", name)
		}
	}
}
