package host_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/host"
)

func TestOnlyRecentLookIsContinued(t *testing.T) {
	look := &host.Look{Began: time.Unix(1_800_000_000, 0)}
	for age, want := range map[time.Duration]bool{0: true, 2 * time.Second: true, 2*time.Second + 1: false, -1: false} {
		if got := look.OrNew(look.Began.Add(age)) == look; got != want {
			t.Errorf("after %s: continued is %t", age, got)
		}
	}
}
