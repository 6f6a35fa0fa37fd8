package leader

import (
	"context"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Heartbeats stay in the ledger for good, so a leader only sends as many as a standby has requested. A request names a
// count instead of a time. So no clocks need to agree, and all standbys share one request.
//
// Versions up to commit 06f65b9e neither make nor read requests. As leaders, they always send heartbeats. As standbys, they hear none
// and take over, which is harmless.

const (
	// heartbeatsPerRequest is also the most that a leader sends after its last standby has gone.
	heartbeatsPerRequest = 40
	// renewWithin is how many heartbeats may be left when a request is renewed.
	renewWithin = 1
)

// requestedUpTo returns UpTo of the newest request, or 0 if that isn't for the leader of this epoch.
func (e *Elector) requestedUpTo(ctx context.Context, epoch uint64) (uint64, error) {
	newest, found, err := journal.NewAppender(e.cfg.Store, op.StandbyPrefix+e.cfg.Identity.Site.Agent).Head(ctx)
	var request op.HeartbeatsRequested
	if found && op.Unmarshal(newest.Data, &request) == nil && request.Epoch == epoch {
		return request.UpTo, nil
	}
	return 0, err
}

// requestHeartbeats makes sure that the leader owes further heartbeats. Its silence means nothing otherwise. A repeated or late
// request does no harm: the standby checks the newest one each time that it listens.
func (e *Elector) requestHeartbeats(last heartbeat) (requested bool, _ error) {
	ctx, cancel := context.WithTimeout(e.stopping, e.cfg.AppendTimeout)
	defer cancel()

	if upTo, err := e.requestedUpTo(ctx, last.epoch); err != nil || upTo > last.count+renewWithin {
		return false, err
	}

	// Nothing may be appended to an old copy, or to a store that the ledger has left.
	if err := e.cfg.Detector.compareWithMark(e.stopping); err != nil {
		return false, err
	}
	if e.mustNotLead() {
		return false, errOldLedger
	}

	who := e.cfg.Identity
	request := op.HeartbeatsRequested{
		Agent: who.Site.Agent, Instance: who.Instance, Epoch: last.epoch, UpTo: last.count + heartbeatsPerRequest, At: e.cfg.Clock.Now().UTC(),
	}

	// The detector must not see this append. A standby's clock is unchecked, and a time in the future would stop its launches.
	stream := journal.NewAppender(e.cfg.Detector.cfg.Store, op.StandbyPrefix+request.Agent)
	_, err := stream.Append(ctx, request.Agent, op.TypeHeartbeatsRequested, func(uint64) ([]byte, error) { return op.Marshal(request) })
	return err == nil, err
}

// owesHeartbeat reports whether a standby may be waiting for a heartbeat. In doubt, one is.
func (e *Elector) owesHeartbeat(t *Term) bool {
	ctx, cancel := context.WithTimeout(e.stopping, e.heartbeatTimeout())
	defer cancel()

	upTo, err := e.requestedUpTo(ctx, t.Epoch())
	if err != nil || upTo == 0 {
		return err != nil
	}

	last, found, err := journal.NewAppender(e.cfg.Store, op.AliveStream(e.cfg.Identity.Site.Agent)).Head(ctx)
	return err != nil || !found || last.Revision+1 < upTo
}
