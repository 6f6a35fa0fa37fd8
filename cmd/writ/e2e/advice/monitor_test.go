//go:build slow || long

package advice

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"
)

const (
	scrapeEvery   = time.Minute
	scrapeTimeout = 10 * time.Second // as in Prometheus
)

// docs is absolute, because each site changes the working folder.
var docs, _ = filepath.Abs("../../../../docs")

var rulesFile = filepath.Join(docs, "monitoring", "alerts.yaml")

type rule struct{ Alert, Expr string }

func readRules(t *testing.T) (all []rule) {
	var file struct{ Groups []struct{ Rules []rule } }
	text, err := os.ReadFile(rulesFile)
	if err == nil {
		err = yaml.Unmarshal(text, &file)
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// A monitor scrapes the service as Prometheus does. It collects what a row expects, and has promtool check that afterwards.
type monitor struct {
	metrics []string // that the rules use

	mu      sync.Mutex          // guards the fields below
	scrapes []map[string]string // the value of each series
	isOff   bool
	wanted  []expectation
}

type expectation struct {
	when, alerts string // alerts is a regular expression
	scrape       int
	fires        bool
}

func newMonitor(t *testing.T) *monitor {
	m := new(monitor)
	for _, r := range readRules(t) {
		m.metrics = append(m.metrics, regexp.MustCompile(`writ_\w+`).FindAllString(r.Expr, -1)...)
	}
	return m
}

// start scrapes until the test ends, with the token that monitoring/prometheus.yaml asks for.
func (m *monitor) start(s *site) {
	s.mustRun("token create prometheus --scope read --out writ.token")
	token := strings.TrimSpace(s.read("writ.token"))
	s.pass(10 * time.Second) // until the service has read it

	ctx := s.T.Context()
	go func() {
		for ticks := time.Tick(scrapeEvery); ; {
			m.add(m.scrape(ctx, token))
			select {
			case <-ticks:
			case <-ctx.Done():
				return
			}
		}
	}()
	s.pass(scrapeEvery / 2) // so that a row's whole minutes end between two scrapes
}

var sampleLine = regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? (\S+)$`)

func (m *monitor) scrape(ctx context.Context, token string) map[string]string {
	const target = `job="writ",instance="one",ledger="lab"`
	text, err := get(ctx, "/metrics", token)
	if err != nil {
		return map[string]string{"up{" + target + "}": "0"}
	}

	samples := map[string]string{"up{" + target + "}": "1"}
	for _, line := range sampleLine.FindAllStringSubmatch(text, -1) {
		if name, labels, value := line[1], line[2], line[3]; slices.Contains(m.metrics, name) {
			samples[fmt.Sprintf("%s{%s,%s}", name, target, labels)] = value
		}
	}
	return samples
}

// get returns the body of an answer of the first instance. Any status but 200 is also an error.
func get(ctx context.Context, path, token string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+serviceAddress+path, nil)
	if err != nil {
		return "", err
	}
	r.Header.Set("Authorization", "Bearer "+token)

	answer, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s", path, answer.Status)
	}
	return string(body), err
}

func (m *monitor) add(samples map[string]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.isOff {
		samples = nil
	}
	m.scrapes = append(m.scrapes, samples)
}

// setOff switches Prometheus off, or on again.
func (m *monitor) setOff(isOff bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isOff = isOff
}

// want expects that one of some alerts fires as of the newest scrape, or that none does.
func (m *monitor) want(when, alerts string, fires bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wanted = append(m.wanted, expectation{when: when, alerts: alerts, scrape: len(m.scrapes) - 1, fires: fires})
}

// check evaluates the manual's rules on all samples.
func (m *monitor) check(t *testing.T, promtool string) {
	type object = map[string]any
	var queries []object
	for _, e := range m.wanted {
		samples := []object{}
		if e.fires {
			samples = []object{{"labels": fmt.Sprintf(`{alertname=%q}`, e.alerts), "value": 1}}
		}
		queries = append(queries, object{
			"expr":      fmt.Sprintf(`max by (alertname) (ALERTS{alertname=~%q,alertstate="firing"}) # %s`, e.alerts, e.when),
			"eval_time": fmt.Sprint(e.scrape, "m"), "exp_samples": samples,
		})
	}

	var input []object
	for series, values := range m.series() {
		input = append(input, object{"series": series, "values": strings.Join(values, " ")})
	}

	file := filepath.Join(t.TempDir(), "test.yaml")
	text, err := json.Marshal(object{ // JSON is YAML
		"rule_files": []string{rulesFile}, "evaluation_interval": "1m",
		"tests": []object{{"interval": "1m", "input_series": input, "promql_expr_test": queries}},
	})
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// series returns the values of each series in promtool's notation. As in Prometheus, a series turns stale when a scrape lacks it.
func (m *monitor) series() map[string][]string {
	all := make(map[string][]string)
	for _, samples := range m.scrapes {
		for name := range maps.Keys(samples) {
			all[name] = nil
		}
	}

	for name := range all {
		missing := "_"
		for _, samples := range m.scrapes {
			value, found := samples[name]
			if found {
				missing = "stale"
			} else {
				value, missing = missing, "_"
			}
			all[name] = append(all[name], value)
		}
	}
	return all
}
