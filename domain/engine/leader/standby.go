package leader

import (
	"context"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Heartbeats stay in the ledger for good, so a leader only sends as many as a standby has requested. A request names a
// count instead of a time. So no clocks need to agree, and all standbys share one request.

const (
	// heartbeatsPerRequest is also the most that a leader sends after its last standby has gone.
	heartbeatsPerRequest = 40
	// renewWithin is how many heartbeats may be left when a request is renewed.
	renewWithin = 1
)

// requestedUpTo returns UpTo of the newest request, or 0 if that isn't for the leader of this epoch.
func (e *Elector) requestedUpTo(ctx context.Context, epoch uint64) (uint64, error) {
	request, err := newestRequest(ctx, e.cfg.Store, e.cfg.Identity.Site.Agent)
	if request.Epoch == epoch {
		return request.UpTo, err
	}
	return 0, err
}

// newestRequest returns the zero value if there is no request, or if the newest one can't be decoded.
func newestRequest(ctx context.Context, store eventstore.Store, agent string) (op.HeartbeatsRequested, error) {
	newest, found, err := journal.NewAppender(store, op.StandbyPrefix+agent).Head(ctx)
	var request op.HeartbeatsRequested
	if found && op.Unmarshal(newest.Data, &request) == nil {
		return request, nil
	}
	return op.HeartbeatsRequested{}, err
}

// requestHeartbeats makes sure that the leader owes further heartbeats. Its silence means nothing otherwise. A repeated or late
// request does no harm: the standby checks the newest one each time that it listens.
func (e *Elector) requestHeartbeats(last heartbeat) (requested bool, _ error) {
	ctx, cancel := context.WithTimeout(e.stopping, e.cfg.AppendTimeout)
	defer cancel()

	if upTo, err := e.requestedUpTo(ctx, last.epoch); err != nil || upTo > last.count+renewWithin {
		return false, err
	}

	// No instance may lead on an old copy, and nothing may be appended to a store that the ledger has left.
	if err := e.checkLedger(); err != nil {
		return false, err
	}

	// The detector must not see this append. A standby's clock is unchecked, and a time in the future would stop its launches.
	err := appendRequest(ctx, e.cfg.Detector.cfg.Store, e.cfg.Identity, e.cfg.Clock, last)
	return err == nil, err
}

// appendRequest requests the heartbeats that follow the last one.
func appendRequest(ctx context.Context, store eventstore.Store, who journal.Identity, clock journal.Clock, last heartbeat) error {
	request := op.HeartbeatsRequested{
		Agent: who.Site.Agent, Instance: who.Instance, Epoch: last.epoch, UpTo: last.count + heartbeatsPerRequest, At: clock.Now().UTC(),
	}

	stream := journal.NewAppender(store, op.StandbyPrefix+request.Agent)
	_, err := stream.Append(ctx, request.Agent, op.TypeHeartbeatsRequested, func(uint64) ([]byte, error) { return op.Marshal(request) })
	return err
}

// owesHeartbeat reports whether a standby may be waiting for a heartbeat. In doubt, one is.
func (e *Elector) owesHeartbeat(ctx context.Context, t *Term) bool {
	ctx, cancel := context.WithTimeout(ctx, e.heartbeatTimeout())
	defer cancel()

	upTo, err := e.requestedUpTo(ctx, t.Epoch())
	if err != nil || upTo == 0 {
		return err != nil
	}

	last, found, err := journal.NewAppender(e.cfg.Store, op.AliveStream(e.cfg.Identity.Site.Agent)).Head(ctx)
	return err != nil || !found || last.Revision+1 < upTo
}
