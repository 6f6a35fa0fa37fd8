package standing

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// factsTimeout limits a read of the host that only makes an answer more exact. A tool is waiting for that answer.
const factsTimeout = 2 * time.Second

func (h History) hasClass(c op.Class) bool {
	return h.Made != nil && slices.Contains(h.Order.Unverified().Classes, c)
}

// TermsNaming returns the terms of a client's orders in force that name an op on a guest which the client didn't make. If the host doesn't
// answer, they may be for other guests. It allows nothing: only [Desk.Order] does.
func (d *Desk) TermsNaming(ctx context.Context, client string, in op.Intent, seen op.Observed) (all []signedop.StandingOrder, _ error) {
	orders, err := d.histories(ctx, client)
	now := d.cfg.Clock.Now()
	for _, h := range orders {
		inForce := h.hasBegun(now) && h.Voided == nil && now.Before(h.endsAt())
		if inForce && h.hasClass(in.Class) && h.Order.Unverified().Only.AllowsSnapshotName(in.Params.Snapshot) {
			all = append(all, h.Order.Unverified())
		}
	}
	if len(all) == 0 {
		return nil, err
	}

	facts := d.factsBriefly(ctx, in.Target)
	doc := signedop.Document{Class: in.Class, Target: in.Target, Expect: signedop.ExpectSeen(in, seen, false)}
	isForOthers := func(s signedop.StandingOrder) bool { return facts.Found && !gate.InStandingScope(s, doc, nil, facts) }
	return slices.DeleteFunc(all, isForOthers), nil
}

// factsBriefly returns no facts if the host doesn't answer in time.
func (d *Desk) factsBriefly(ctx context.Context, target op.Target) op.Facts {
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()

	facts, err := d.cfg.Host.Facts(ctx, target)
	if err != nil {
		return op.Facts{}
	}
	return facts
}
