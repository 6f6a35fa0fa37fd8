package setup

import (
	"os"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// readPolicyDraft begins a change of a file that no service has loaded.
func readPolicyDraft(path string) (policyDraft, error) {
	change, err := policychange.Against(path, nil, policychange.Options{})
	return policyDraft{change}, err
}
