package op_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestIsRoundedUpTellsRoundingFromResize(t *testing.T) {
	const kib, mib = 1 << 10, 1 << 20
	for _, c := range []struct {
		from, to int64
		want     bool
	}{
		{10486 * kib, 12 * mib, true},
		{10486 * kib, 11 * mib, true},
		{65 * mib, 68 * mib, true},
		{64 * mib, 64 * mib, false},
		{64 * mib, 65 * mib, false},
		{64 * mib, 68 * mib, false},
		{65 * mib, 128 * mib, false},
		{68 * mib, 65 * mib, false},
		{0, 1 * mib, false},
	} {
		if got := op.IsRoundedUp(c.from, c.to); got != c.want {
			t.Errorf("%d to %d: got %v, want %v", c.from, c.to, got, c.want)
		}
	}
}
