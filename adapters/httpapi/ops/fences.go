package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// A FencedGuest is a guest that writ has protected because a request for it got lost.
// The op has ended without an effect, and can't run again while the fence stands.
type FencedGuest struct {
	Nonce   string    `json:"nonce" doc:"The full nonce of the operation whose request was lost."`
	OpID    string    `json:"op_id"`
	Class   string    `json:"class"`
	Target  Target    `json:"target"`
	Name    string    `json:"name,omitempty" doc:"The guest's name when the attempt began."`
	Attempt int       `json:"attempt" doc:"The attempt that has ended without an effect."`
	Since   time.Time `json:"since" doc:"The time of the operation's newest event."`

	LeftToPeople bool   `json:"left_to_people" doc:"The service won't lift the protection. detail says why, and how to lift it by hand."`
	Detail       string `json:"detail" doc:"How long the guest stays protected, or what remains to be done."`
}

// fences lists guests that are protected because of ops that have ended. A protection that is left to people is listed
// until the writ has expired, or the guest has lost that protection, or is gone.
func (a *recoveryAPI) fences(ctx context.Context, queued []recoveryqueue.Item, waiting map[op.Nonce]string) ([]FencedGuest, error) {
	look, cancel := context.WithTimeout(ctx, fencedGuestsTimeout)
	defer cancel()

	guests := []FencedGuest{}
	for _, it := range queued {
		if it.State != op.StateFailedClean || it.Corrupt != "" || it.Nonce == "" {
			continue
		}

		o, err := journal.LoadOp(ctx, a.Ledger, a.Ledger.LedgerID(), it.Nonce)
		switch {
		case route.CorruptionObstacle(err).Exists():
			continue // it is listed correctly once the view catches up
		case err != nil:
			return nil, err
		}

		leave := o.State == op.StateFailedClean && o.Released != nil && !o.Released.Lifted
		// A guest in the recycle bin is protected even without a fence. Removing that protection keeps the guest.
		inBin := o.Launching != nil && o.Launching.Observed.Protection && o.Started.Class == op.GuestDestroy
		needsPeople := leave && !inBin && !a.writExpired(&o) && !a.isUnprotected(look, &o)
		if !o.FenceStands() && !needsPeople {
			continue
		}

		g := FencedGuest{
			Nonce: string(o.Nonce), OpID: o.OpID, Class: string(o.Started.Class), Target: TargetOf(o.Started.Target),
			Name: o.Started.Facts.Name, Attempt: o.Attempt, Since: o.Since.UTC(), LeftToPeople: leave, Detail: waiting[o.Nonce],
		}
		switch {
		case inBin:
			if g.Detail, err = a.nextInBin(ctx, &o); err != nil {
				return nil, err
			}
		case leave:
			g.Detail = o.Released.Reason
		case g.Detail == "":
			g.Detail = fmt.Sprintf("the guest is protected against a late call of op %s; the leader will lift the protection", o.OpID)
		}
		guests = append(guests, g)
	}

	slices.SortStableFunc(guests, func(a, b FencedGuest) int { return a.Since.Compare(b.Since) })
	return guests, nil
}

// nextInBin describes the next step for a guest in the recycle bin whose destroy was fenced.
func (a *recoveryAPI) nextInBin(ctx context.Context, o *op.Op) (string, error) {
	g, err := bin.Load(ctx, a.Ledger, bin.StreamOf(o.Started.Target))
	switch isOrder := g.Request == o.Nonce; {
	case err != nil:
		return "", err
	case g.State == bin.StateStranded:
		return "the guest stays in the recycle bin until you request its destroy again, or keep it", nil
	case g.IsHeld() && isOrder && bin.WasFencedOff(o):
		return "the guest stays in the recycle bin, and writ tries its destroy again once the lost call can't arrive any more", nil
	}
	return "this writ won't run again; writ bin ls shows what becomes of the guest", nil
}

// fencedGuestsTimeout is short, because people need the recovery queue most while the host is down.
const fencedGuestsTimeout = 2 * time.Second

// isUnprotected reports whether the host proves that people have removed the protection of an op's guest, or that the guest no longer
// exists. Without readGuest, it returns the last result.
func (a *recoveryAPI) isUnprotected(ctx context.Context, o *op.Op) bool {
	if a.readGuest == nil {
		_, unprotected := a.unprotected.Load(o.OpID)
		return unprotected
	}
	if o.Launching == nil || o.Started.Target.Guest == nil {
		return false
	}
	now, err := a.readGuest(ctx, o.Started.Target)
	if err != nil {
		return false
	}
	isGone := !now.Found || op.CompareGuests(o.Launching.Observed.Identity(), now.Identity()).ProvenOther()
	unprotected := isGone || !now.Protection
	if unprotected {
		a.unprotected.Store(o.OpID, struct{}{})
	} else {
		a.unprotected.Delete(o.OpID)
	}
	return unprotected
}

// writExpired reports whether the writ of an op has expired.
func (a *recoveryAPI) writExpired(o *op.Op) bool {
	u, err := signedop.Parse(o.Started.Envelope)
	return err != nil || !a.Now().Before(u.UnverifiedDocument().ExpiresAt)
}
