//go:build slow || long

package service

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestStandbyShowsUnansweredRequestAsUnknownOutcome(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	got := recoveryqueue.Unanswered([]recoveryqueue.Item{
		{Nonce: viewtest.Nonce(1), State: op.StateLaunching, Since: now.Add(-time.Second)},
		{Nonce: viewtest.Nonce(2), State: op.StateLaunching, Since: now.Add(-time.Hour)},
		{Nonce: viewtest.Nonce(3), State: op.StateTaskRunning, Since: now.Add(-time.Hour)},
	}, now, "the leader is first")
	if len(got) != 1 || got[0].Nonce != viewtest.Nonce(2) || !strings.Contains(got[0].Detail, "the leader is first") {
		t.Errorf("got %+v, want only the old request", got)
	}
}
