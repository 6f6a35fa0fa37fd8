package retention_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/retention"
)

func TestShelf(t *testing.T) {
	backups := []retention.Backup{{ID: "b", Time: 2}, {ID: "d", Time: 4, Protected: true}, {ID: "a", Time: 1}, {ID: "c", Time: 3}}
	for rule, want := range map[string]struct {
		full   bool
		atRisk string
	}{
		"":                         {},
		"keep-all=1":               {},
		"keep-last=4":              {},
		"keep-last=3":              {true, "a"},
		"keep-last=1":              {true, "c b a"},
		"keep-last=2,keep-daily=1": {true, "b a"},
		"keep-daily=7":             {false, "c b a"},
		"keep-decade=1":            {false, "c b a"},
	} {
		s := retention.Shelf{Rule: rule, Backups: backups}
		if full, atRisk := s.Full(), strings.Join(s.AtRisk(), " "); full != want.full || atRisk != want.atRisk {
			t.Errorf("%q: got %t and %q, want %+v", rule, full, atRisk, want)
		}
	}
}
