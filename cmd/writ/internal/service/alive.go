package service

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/engine/leader"
)

// answerTime is how long to wait for an unreachable ledger.
const answerTime = 10 * time.Second

// Ping returns once engine and ledger have responded, even with an error. Restarting helps if a
// call hangs, but not if a database is down.
func (s *Service) Ping(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	_ = s.Engine.Leadership()
	_, _ = leader.ReadProvenance(ctx, s.Store)
}
