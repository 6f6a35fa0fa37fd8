package api

import (
	"testing"

	"github.com/writ-pve/writ/domain/journal"
)

func TestLaunchConnectsWhileLookIsFresh(t *testing.T) {
	if stale := journal.DefaultIntervals().StaleLook; launchConnect >= stale {
		t.Errorf("a launch waits %s for a connection, want less than %s", launchConnect, stale)
	}
}
