//go:build slow || long

package config

import (
	"os"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// The result is a policy or an error that names the file.
func FuzzParsePolicy(f *testing.F) {
	example, err := os.ReadFile("../cli/setup/init_policy.yaml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(example)
	f.Add([]byte("people:\n\t- a"))
	f.Add([]byte("roles: {a: {allow: [{on: {vmids: 100}}]}}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var p PolicyFile
		y, err := files.ParseYAML("policy.yaml", data, &p.Document)
		if err == nil {
			p.Path, p.yaml = "policy.yaml", y
			_, err = p.Compile(1)
		}
		if err != nil && !strings.HasPrefix(err.Error(), "policy.yaml") {
			t.Errorf("error %q, want it to begin with the file", err)
		}
	})
}
