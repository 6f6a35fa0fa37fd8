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
}

func TestSearchCutsNoNumberInTwo(t *testing.T) {
	for _, c := range []struct {
		text, search string
		want         bool
	}{
		{"INV-17 is unpaid", "inv-17", true},
		{"Pay INV-17.", "inv-17", true},
		{"INV-170, then INV-17", "inv-17", true},
		{"INV-170", "inv-17", false},
		{"INV-17.2", "inv-17", false},
		{"INV-170", "inv-", true},
		{"217-web", "17-web", false},
		{"2.17-web", "17-web", false},
		{"127.0.0.1", "127", false},
		{"10.0.0.101", "101", false},
		{"10.0.0.101", "10.0.0.101", true},
		{"10.0.0.101", "10.0.", true},
		{"Größe 17", "größe 17", true},
		{"", "", true},
	} {
		if got := change.Mentions(c.text, c.search); got != c.want {
			t.Errorf("%q in %q: got %t", c.search, c.text, got)
		}
	}
}
