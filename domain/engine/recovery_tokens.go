package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/host"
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
)

// When a credential can be removed:
//
//   - While the op is in flight or its fence stands: never. Its tasks are found by the credential, and the
//     fence relies on it being void.
//   - Signed op: once its writ has expired. Until then the credential's name, which is derived from the
//     nonce, keeps an old copy of the ledger from launching the op again.
//   - Unsigned op: at once, as its nonce is never submitted again.
//   - Op that recovery or people ended before its launcher was through: once the attempt has expired.
//     Otherwise a paused launcher could make the credential again, and launch.
//   - The newest credential of all: never. It reveals any older copy of the ledger.
//
// Only the leader removes credentials, and only those that its ledger knows: others reveal another copy.
// These conditions stay true once they are, so an instance that was paused meanwhile may go on.

// spentFrom returns when the credentials of an op's attempts are no longer needed; false if that isn't known
// yet.
func spentFrom(o *op.Op) (time.Time, bool) {
	switch s := o.Started; {
	case s == nil || o.State.InFlight() || o.FenceStands():
		return time.Time{}, false
	case s.Keyless && launcherIsThrough(o):
		return o.Since, true
	case s.Keyless:
		return later(s.At.Add(job.KeylessLife), o.Since).Add(tokenGrace), true
	default:
		u, err := signedop.Parse(s.Envelope)
		if err != nil {
			return time.Time{}, false
		}
		return later(u.UnverifiedDocument().ExpiresAt, o.Since).Add(tokenGrace), true
	}
}

// launcherIsThrough reports whether the launcher of the newest attempt will not send its request any more:
// there is a task, or the launcher itself has recorded that the host refused.
func launcherIsThrough(o *op.Op) bool {
	return o.Running != nil || o.Failed != nil && o.Failed.Kind == op.KindRejected
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// A tokenSweep removes credentials that are no longer needed.
type tokenSweep struct {
	of     *recovery
	term   *leader.Term
	keep   map[string]time.Time // when to look again at a credential's op
	untidy bool                 // credentials were removed since the last Retire
}

// SweepTokens removes credentials from the host's register that are no longer needed, until the term ends.
func (r *recovery) SweepTokens(t *leader.Term) {
	if r.cfg.Register == nil || r.cfg.Announced == nil {
		return
	}
	for _, begun := range []<-chan struct{}{t.HostAsked(), t.Ready()} {
		select {
		case <-begun:
		case <-t.Context().Done():
			return
		}
	}
	s := &tokenSweep{of: r, term: t, keep: make(map[string]time.Time)}
	for r.cfg.Clock.Wait(t.Context(), sweepEvery) == nil {
		if !s.may() {
			continue
		}
		if err := s.run(); err != nil && t.Context().Err() == nil {
			r.cfg.Log.Warn("unneeded credentials could not be removed from the host, trying again later", "err", err)
		}
	}
}

// may reports whether credentials can be removed now: not in doubt about this ledger, and not while a guest
// is being destroyed. A destroy needs the lock of the same file near its end. If it doesn't get the lock in
// time, the disks are gone and the guest is left half destroyed.
func (s *tokenSweep) may() bool {
	if s.of.cfg.Suspension.AnyBut(leader.HostFull) { // which removals fix
		return false
	}
	return !s.of.cfg.Jobs.DestroysGuest() && s.term.Context().Err() == nil
}

func (s *tokenSweep) run() error {
	r, ctx := s.of, s.term.Context()
	kept, there, err := r.cfg.Register.Kept(ctx)
	if err != nil {
		return err
	}
	// The earlier clock counts, as it removes less.
	now := r.cfg.Now()
	if there.Before(now) {
		now = there
	}
	spent, newest, err := s.sort(ctx, kept, now)
	if err != nil {
		return err
	}
	for _, id := range spent {
		if !s.may() {
			return nil
		}
		if err := r.cfg.Register.Forget(ctx, id); err != nil {
			return err
		}
		s.untidy = true
		r.cfg.Log.Info("an unneeded credential was removed from the host", "token", id)
		if err := r.cfg.Clock.Wait(ctx, sweepPause); err != nil {
			return err
		}
	}
	if !s.untidy || newest == "" || !s.may() {
		return nil
	}
	// It stays for good, but void.
	if err := r.cfg.Register.Retire(ctx, newest); err != nil {
		return err
	}
	s.untidy = false
	return nil
}

// sort returns the credentials that can be removed, the oldest first, and the newest of all if its op has
// ended.
func (s *tokenSweep) sort(ctx context.Context, kept []host.KeptCredential, now time.Time) (spent []string, newest string, err error) {
	type known struct {
		host.KeptCredential
		leader.Announcement
	}
	var ours []known
	for _, k := range kept {
		a, found, err := s.of.cfg.Announced(ctx, k.ID)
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
		until := s.keep[k.ID]
		if !now.After(until) {
			keep[k.ID] = until
			continue
		}
		from, ended, err := s.spentFrom(ctx, k.KeptCredential, k.Announcement)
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
			spent = append(spent, k.ID)
		default:
			keep[k.ID] = from
		}
	}
	s.keep = keep
	return spent, newest, nil
}

// spentFrom returns when a credential can be removed; false if that isn't known yet.
func (s *tokenSweep) spentFrom(ctx context.Context, k host.KeptCredential, a leader.Announcement) (time.Time, bool, error) {
	noted := time.Time{}
	if !k.Expires.IsZero() {
		noted = k.Expires.Add(tokenGrace)
	}
	if a.Nonce == "" {
		return noted, !noted.IsZero(), nil
	}
	o, err := s.of.load(ctx, a.Nonce)
	var corrupt *op.CorruptStreamError
	if errors.As(err, &corrupt) {
		return time.Time{}, false, nil // people may need the credential to investigate
	}
	if err != nil {
		return time.Time{}, false, err
	}
	from, told := spentFrom(&o)
	if told && !(o.Started.Keyless && launcherIsThrough(&o)) {
		from = later(from, noted)
		if k.Ends.IsZero() {
			return time.Time{}, false, nil // people have removed its expiry
		}
		from = later(from, k.Ends.Add(tokenGrace))
	}
	return from, told, nil
}
