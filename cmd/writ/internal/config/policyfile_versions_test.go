//go:build slow || long

package config_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

const emptyTemplate = "version: 1\npeople: {}\nroles: {}\n"

func policyFileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "policy.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func textOfFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func keptVersions(t *testing.T, policy string) (texts []string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(filepath.Dir(policy), "policy-versions", "*.yaml"))
	for _, path := range paths {
		texts = append(texts, textOfFile(t, path))
	}
	slices.Sort(texts)
	return texts
}

func TestReplacePolicyKeepsEveryVersionButTheTemplate(t *testing.T) {
	path := policyFileWith(t, emptyTemplate)
	version := func(skew string) string { return emptyTemplate + "clock_skew: " + skew + "\n" }
	replace := func(text string) {
		t.Helper()
		if err := config.ReplacePolicy(path, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	replace(version("1s"))
	if err := os.WriteFile(path, []byte(version("2s")), 0o600); err != nil { // in an editor
		t.Fatal(err)
	}
	replace(version("3s"))
	replace(version("4s"))
	want := []string{version("1s"), version("2s"), version("3s"), version("4s")}
	if got := keptVersions(t, path); !slices.Equal(got, want) || textOfFile(t, path) != version("4s") {
		t.Errorf("got the versions %q, want %q", got, want)
	}
}

func TestPolicyStaysIfItsVersionCantBeKept(t *testing.T) {
	old := emptyTemplate + "clock_skew: 1s\n"
	path := policyFileWith(t, old)
	if err := os.WriteFile(config.PolicyVersions(path), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	err := config.ReplacePolicy(path, []byte(emptyTemplate))
	if err == nil || !strings.Contains(err.Error(), "policy-versions") || textOfFile(t, path) != old {
		t.Errorf("got %v, and the policy %q", err, textOfFile(t, path))
	}
}
