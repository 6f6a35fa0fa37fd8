package call_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// params returns the types of the parameters in params.txt, and those whose values are recorded.
func params(t *testing.T) (types map[string]string, recorded []string) {
	t.Helper()
	text, err := os.ReadFile("params.txt")
	if err != nil {
		t.Fatal(err)
	}
	types = make(map[string]string)
	for line := range strings.Lines(string(text)) {
		mark, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, of, _ := strings.Cut(rest, " ")
		switch mark {
		case "+":
			recorded = append(recorded, name)
			fallthrough
		case "-":
			types[name] = of
		}
	}
	return types, recorded
}

// mayBeSecret matches names of parameters that hold secrets, or text in which people write them.
var mayBeSecret = regexp.MustCompile(`(?i)pass|secret|token$|key|cert|data|body|header|otp|auth|challenge|ticket|comment|descr|note|text|content|script|args|env|entrypoint|command|cmd|input|url|uri|proxy$|endpoint|custom|options|value|user$|contact|mail|server|stateuri|smbios`)

func TestRecordedValuesAreNoSecrets(t *testing.T) {
	types, recorded := params(t)
	harmless := []string{
		"keyboard", "keepActive", "encode", "encrypted", "otel-verify-ssl", "verify-certificate",
		"verify-certificates", "skip-cert-verification", "notification-mode", "nameserver", "hotplug", "datastore",
	}
	for name, of := range types {
		isSwitch := !strings.Contains(of, "string") && !strings.Contains(of, "array")
		param := strings.Replace(name, "[n]", "7", 1)
		c := call.Call{Method: "PUT", Path: "/x", Params: call.Params{param: {"hunter2"}}}
		got := c.Recorded(map[string]string{param: "hunter1"})
		hasValue := len(got) == 1 && got[0].Value != nil && got[0].Old != nil
		switch {
		case len(got) != 1 || got[0].Name != param:
			t.Errorf("%s: got %+v, want its name", name, got)
		case hasValue != slices.Contains(recorded, name) || (!hasValue && (got[0].Value != nil || got[0].Old != nil)):
			t.Errorf("%s: got %+v, want what params.txt says", name, got)
		case isSwitch && !hasValue:
			t.Errorf("%s is a switch or number: record its value", name)
		case !isSwitch && hasValue && mayBeSecret.MatchString(name) && !slices.Contains(harmless, name):
			t.Errorf("%s may hold a secret", name)
		}
	}
	for _, w := range writes(t) {
		for _, name := range w.params {
			if types[name] == "" {
				t.Errorf("%s has the parameter %s, which params.txt lacks", w, name)
			}
		}
	}
	// A client that sends JSON as a form gets an error, and its secret stands where names do.
	c := call.Call{Params: call.Params{`{"password":"hunter2`: {"x"}}}
	if got := c.Recorded(nil); strings.Contains(got[0].Name, "hunter2") {
		t.Errorf("got %+v", got)
	}
}

// Readers of the record expect lines of less than 1 MiB. JSON writes a control character with six bytes.
func TestRecordedParametersFitALine(t *testing.T) {
	c, old := call.Call{Params: make(call.Params)}, make(map[string]string)
	for i := range 400 {
		name := "net" + strconv.Itoa(i)
		c.Params[name], old[name] = []string{strings.Repeat("\x01", 1000)}, strings.Repeat("\x02", 1000)
	}
	text, err := json.Marshal(c.Recorded(old))
	if err != nil || len(text) > 900<<10 || !strings.Contains(string(text), "net399") {
		t.Errorf("got %d bytes, %v; want less than 900 KiB with all names", len(text), err)
	}
}

// WRIT_TEST_SCHEMAS names a folder with the parameters of all calls, writes-VERSION.tsv, as the host's schemas have them.
func TestParamsAreThoseOfTheSchemas(t *testing.T) {
	folder, wanted := os.LookupEnv("WRIT_TEST_SCHEMAS")
	if !wanted {
		t.Skip("run by .ci/run schemas")
	}
	files, err := filepath.Glob(filepath.Join(folder, "writes-*.tsv"))
	if err != nil || len(files) == 0 {
		t.Fatalf("WRIT_TEST_SCHEMAS: %q has no file writes-VERSION.tsv (%v)", folder, err)
	}
	want := make(map[string][]string)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.Split(strings.TrimSpace(string(text)), "\n")[1:] {
			columns := strings.Split(line, "\t")
			for _, param := range strings.Fields(columns[len(columns)-1]) {
				name, of, _ := strings.Cut(strings.TrimSuffix(param, "?"), ":")
				if !slices.Contains(want[name], of) {
					want[name] = append(want[name], of)
				}
			}
		}
	}
	types, _ := params(t)
	for name, of := range want {
		if slices.Sort(of); types[name] != strings.Join(of, " ") {
			t.Errorf("params.txt has %s as %q, want %q: decide whether its value may be secret", name, types[name], strings.Join(of, " "))
		}
	}
}
