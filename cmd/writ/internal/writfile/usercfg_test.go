//go:build slow || long

package writfile

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/signedop"
)

func TestSignersAreWarnedOfOrdersThatCanFillUserConfig(t *testing.T) {
	for _, c := range []struct {
		limits []signedop.Limit
		warns  bool
	}{
		{[]signedop.Limit{{Ops: 1000, Per: "1d"}}, false},
		{[]signedop.Limit{{Ops: 10_000, Per: "1d"}}, true},
		{[]signedop.Limit{{Ops: 10_000}}, true},
		{[]signedop.Limit{{Ops: 1000, Per: "1h"}}, true},
		{[]signedop.Limit{{Ops: 10_000, Per: "1d"}, {Ops: mostTokens / 3, Per: "1h"}}, false}, // as the warning advises
	} {
		var said strings.Builder
		DescribeStanding(&said, signedop.StandingOrder{Client: "ci", Limits: c.limits}, time.Time{})
		if strings.Contains(said.String(), "user.cfg") != c.warns {
			t.Errorf("%v: want a warning: %t\n%s", c.limits, c.warns, &said)
		}
	}
}
