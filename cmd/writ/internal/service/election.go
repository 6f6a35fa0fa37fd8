package service

import (
	"context"
	"time"
)

// leadershipTimeout is how long the service waits for leadership at startup.
const leadershipTimeout = 10 * time.Second

// An election lets the engine take over. It is the last part, because a takeover raises the ledger's format. After a start that has
// failed, the older version must still be able to run.
type election struct {
	service *Service

	begun chan struct{}
	tried chan struct{} // closed after the first try to lead
}

func (e *election) start(ctx context.Context, _ *workers) error {
	s := e.service
	if err := ctx.Err(); err != nil {
		return err
	}

	close(e.begun)
	defer close(e.tried)

	// Most instances become the leader at once. Wait for that, so that they are ready by the time they
	// say that they are listening. A standby starts anyway, and logs why it isn't the leader.
	waiting, cancel := context.WithTimeout(ctx, leadershipTimeout)
	defer cancel()
	switch err := s.Engine.AwaitLeadership(waiting); {
	case err == nil:
	case s.opts.Config.Store.Remote() && s.Engine.Suspended() == nil: // on a database, a standby is normal
		s.opts.Log.Info("this instance is not the leader yet")
	default:
		s.opts.Log.Warn("this instance is not the leader yet", "err", err)
	}
	return nil
}
