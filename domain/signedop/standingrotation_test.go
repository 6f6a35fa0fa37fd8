package signedop_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/signedop"
)

func TestSnapshotPatterns(t *testing.T) {
	for pattern, matches := range map[string]bool{"a*": true, "auto1*": true, "auto1": true, "auto": false, "Auto*": false, "uto*": false} {
		only := signedop.Only{Snapshots: []string{"other", pattern}}
		if err := signedop.CheckSnapshotPattern(pattern); err != nil || only.AllowsSnapshotName("auto1") != matches {
			t.Errorf("%s: got %v, want a match: %t", pattern, err, matches)
		}
	}
	for _, pattern := range []string{"", "*", "**", "*auto", "a*o", "auto?", "auto.*", "[a]*", "'auto*'", "current"} {
		if signedop.CheckSnapshotPattern(pattern) == nil {
			t.Errorf("%q was accepted", pattern)
		}
	}
}
