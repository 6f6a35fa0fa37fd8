package bin_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/bin"
)

func TestIsCaller(t *testing.T) {
	for name, want := range map[string]bool{
		"alice": true, "(ops)@pve": true, "(ops)@pve!ci": true,
		bin.ByBin: false, bin.ByHand: false, bin.ByNewer: false, bin.ByStop: false, "(any other words)": false,
	} {
		if got := bin.IsCaller(name); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
