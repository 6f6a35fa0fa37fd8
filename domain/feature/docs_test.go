package feature_test

import (
	"os"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/op"
)

func TestEveryFeatureIsDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range feature.All() {
		isClass := op.Class(f.Name).Known() // the page speaks of newer classes as one
		if !isClass && !strings.Contains(string(page), "`"+f.Name+"`") {
			t.Errorf("docs/upgrade.md does not say when %s is on record", f.Name)
		}
	}
}
