package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	sweepEvery = 30 * time.Second
	// sweepPause lets other processes lock the file that each removal writes. It is short, so that removals
	// keep up with launches.
	sweepPause = 20 * time.Millisecond
	// tokenGrace is how long credentials are kept after they are no longer needed, in case a clock is wrong.
	tokenGrace = time.Hour
	// comparedWithin is how old the last comparison with the host's credentials may be when a guest in the recycle bin is destroyed.
	comparedWithin = 5 * time.Minute

	// BinCredentialLifetime is how long the host keeps the credential of a destroy from the recycle bin that has succeeded.
	BinCredentialLifetime = job.BinLaunchWithin + tokenGrace
)

// When a credential can be removed:
//
//   - While the op is in flight or its fence stands: never. Its tasks are found by the credential, and the
//     fence relies on it being void.
//   - Signed op: once its writ has expired. Until then the credential's name, which is derived from the
//     nonce, keeps an old copy of the ledger from launching the op again.
//   - Destroy from the recycle bin that has succeeded: after BinCredentialLifetime, if the host has the credential
//     of a later op. Their writs are valid for a week, and a CI system's credentials would fill the host's file.
//   - Unsigned op: at once, as its nonce is never submitted again.
//   - Op that recovery or people ended before its launcher had finished: once the attempt has expired.
//     Otherwise a paused launcher could make the credential again, and launch.
//   - The newest credential of all: never. It reveals any older copy of the ledger.
//
// Only the leader removes credentials, and only those that its ledger knows: others reveal another copy.
// These conditions stay true once they are, so an instance that was paused meanwhile may go on.
//
// No old copy can repeat such a destroy, even if people have restored the guest with its marks:
//
//   - A copy that lacks the op's end also lacks the later op. It halts at its next comparison with the host.
//   - A running machine that was reset may get to the launch first. If its clock is right, then its last comparison
//     is older than comparedWithin, or its attempt has expired, so it sends nothing.
//   - If its clock is still in the past, the attempt has expired by the node's clock, so it gets no credential.

// unneededFrom returns when the credentials of an op's attempts are no longer needed; false if that isn't known
// yet.
func unneededFrom(o *op.Op) (time.Time, bool) {
	switch s := o.Started; {
	case s == nil || o.State.InFlight() || o.FenceStands():
		return time.Time{}, false
	case s.Keyless && launchIsOver(o):
		return o.Since, true
	case s.Keyless:
		return journal.Later(s.At.Add(job.KeylessLifetime), o.Since).Add(tokenGrace), true
	default:
		u, err := signedop.Parse(s.Envelope)
		if err != nil {
			return time.Time{}, false
		}
		return journal.Later(u.UnverifiedDocument().ExpiresAt, o.Since).Add(tokenGrace), true
	}
}

// destroyedFromBin reports whether writ itself has seen an op destroy a guest in the recycle bin.
func destroyedFromBin(o *op.Op) bool {
	if o.Succeeded == nil || o.Succeeded.Resolution != nil {
		return false
	}

	u, err := signedop.Parse(o.Started.Envelope)
	return err == nil && job.DestroysFromBin(u.UnverifiedDocument())
}

// launchIsOver reports whether the launcher of the newest attempt will not send its request any more:
// there is a task, or the launcher itself has recorded that the host refused.
func launchIsOver(o *op.Op) bool {
	rejected := o.Failed != nil && o.Failed.Kind == op.KindRejected
	return o.Running != nil || rejected
}

// A tokenSweep removes credentials that are no longer needed.
type tokenSweep struct {
	recovery    *recovery
	term        *leader.Term
	recheckAt   map[string]time.Time // when to look again at a credential's op
	needsRetire bool                 // credentials were removed since the last Retire
}

// sweepTokens removes credentials from the host's register that are no longer needed, until the term ends.
func (r *recovery) sweepTokens(t *leader.Term) {
	if r.cfg.RollbackDetection.Register == nil || r.cfg.RollbackDetection.Announced == nil {
		return
	}

	for _, begun := range []<-chan struct{}{t.HostAsked(), t.Ready()} {
		select {
		case <-begun:
		case <-t.Context().Done():
			return
		}
	}

	s := &tokenSweep{recovery: r, term: t, recheckAt: make(map[string]time.Time)}
	for r.cfg.Clock.Wait(t.Context(), sweepEvery) == nil {
		if !s.mayRemove() {
			continue
		}

		err := s.run()
		if swept := r.cfg.RollbackDetection.Swept; swept != nil {
			swept(err)
		}
		if err != nil && t.Context().Err() == nil {
			r.cfg.Log.Warn("unneeded credentials could not be removed from the host, trying again later", "err", err)
		}
	}
}

// mayRemove reports whether credentials can be removed now: not in doubt about this ledger, and not while a guest
// is being destroyed. A destroy needs the lock of the same file near its end. If it doesn't get the lock in
// time, the disks are gone and the guest is left half destroyed.
func (s *tokenSweep) mayRemove() bool {
	if s.recovery.engine.suspension.AnyBut(leader.HostFull) { // which removals fix
		return false
	}
	return !s.recovery.engine.destroysGuest() && s.term.Context().Err() == nil
}

func (s *tokenSweep) run() error {
	r := s.recovery
	ctx := s.term.Context()
	kept, hostNow, err := r.cfg.RollbackDetection.Register.Kept(ctx)
	if err != nil {
		return err
	}

	// The earlier clock counts, as it removes less.
	now := r.engine.detector.Now()
	if hostNow.Before(now) {
		now = hostNow
	}

	removable, newest, err := s.selectRemovable(ctx, kept, now)
	if err != nil {
		return err
	}

	for _, id := range removable {
		if !s.mayRemove() {
			return nil
		}
		if err := r.cfg.RollbackDetection.Register.Forget(ctx, id); err != nil {
			return err
		}
		s.needsRetire = true
		r.cfg.Log.Info("an unneeded credential was removed from the host", "token", id)
		if err := r.cfg.Clock.Wait(ctx, sweepPause); err != nil {
			return err
		}
	}

	if !s.needsRetire || newest == "" || !s.mayRemove() {
		return nil
	}
	// The newest credential stays on the host for good, but is voided.
	if err := r.cfg.RollbackDetection.Register.Retire(ctx, newest); err != nil {
		return err
	}
	s.needsRetire = false
	return nil
}

// selectRemovable returns the credentials that can be removed, the oldest first, and the newest of all if its op has
// ended.
func (s *tokenSweep) selectRemovable(
	ctx context.Context, kept []host.KeptCredential, now time.Time,
) (removable []string, newest string, err error) {
	type known struct {
		host.KeptCredential
		leader.Announcement
	}
	var ours []known
	for _, k := range kept {
		a, found, err := s.recovery.cfg.RollbackDetection.Announced(ctx, k.ID)
		if err != nil {
			return nil, "", err
		}
		if found {
			ours = append(ours, known{k, a})
		}
	}
	slices.SortStableFunc(ours, func(a, b known) int { return cmp.Compare(a.Position, b.Position) })

	keep := make(map[string]time.Time, len(ours))
	for _, k := range ours {
		until := s.recheckAt[k.ID]
		if !now.After(until) {
			keep[k.ID] = until
			continue
		}

		from, ended, err := s.removableFrom(ctx, k.KeptCredential, k.Announcement, ours[len(ours)-1].Position)
		switch {
		case err != nil:
			return nil, "", err
		case !ended:
			continue
		case k.Position == ours[len(ours)-1].Position:
			// The order of accepted credentials isn't known, so all of them stay until there is a newer one.
			if k.Nonce != "" {
				newest = k.ID
			}
		case now.After(from):
			removable = append(removable, k.ID)
		default:
			// A later op may free it sooner.
			keep[k.ID] = slices.MinFunc([]time.Time{from, now.Add(tokenGrace)}, time.Time.Compare)
		}
	}

	s.recheckAt = keep
	return removable, newest, nil
}

// removableFrom returns when a credential can be removed; false if that isn't known yet. Newest is the announcement of the host's
// newest credential.
func (s *tokenSweep) removableFrom(
	ctx context.Context, k host.KeptCredential, a leader.Announcement, newest eventstore.Position,
) (time.Time, bool, error) {
	noted := time.Time{}
	if !k.Expires.IsZero() {
		noted = k.Expires.Add(tokenGrace)
	}
	if a.Nonce == "" {
		return noted, !noted.IsZero(), nil
	}

	o, err := s.recovery.load(ctx, a.Nonce)
	var corrupt *op.CorruptStreamError
	if errors.As(err, &corrupt) {
		return time.Time{}, false, nil // people may need the credential to investigate
	}
	if err != nil {
		return time.Time{}, false, err
	}

	from, known := unneededFrom(&o)
	if sooner := o.Since.Add(BinCredentialLifetime); known && sooner.Before(from) && destroyedFromBin(&o) {
		end, err := s.recovery.cfg.Store.Head(ctx, eventstore.StreamID(a.Nonce.Stream()))
		if err != nil {
			return time.Time{}, false, err
		}
		if end.Position < newest {
			from = sooner // older versions have noted the writ's expiry in their credentials, which still counts below
		}
	}

	if known && !(o.Started.Keyless && launchIsOver(&o)) {
		from = journal.Later(from, noted)
		if k.Ends.IsZero() {
			return time.Time{}, false, nil // people have removed its expiry
		}
		from = journal.Later(from, k.Ends.Add(tokenGrace))
	}
	return from, known, nil
}
