package change_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/change"
)

func TestSearchMatchesNumbersAsAWhole(t *testing.T) {
	for text, want := range map[string]bool{
		"106": true, "qemu 106 (node pve1)": true, "INV-106": true, "web106": true, "local:vm-106-disk-0": true, "1060, then 106": true,
		"1060": false, "2106-01-08": false, "memory=41060": false, "3a106f": false, "UPID:pve1:0000A106:": false,
	} {
		if got := change.Mentions(text, "106"); got != want {
			t.Errorf("106 in %q: got %t, want %t", text, got, want)
		}
	}

	if !change.Mentions("INV-1060", "inv-106") {
		t.Error("a text that isn't only a number doesn't match as a part")
	}
}
