package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/leader"
)

// A token that the view doesn't know belongs to another copy of the ledger, unless the view is only
// delayed. So wait for the view.
const (
	viewTimeout = 10 * time.Second
	viewLooks   = 100 * time.Millisecond
)

// rollbackDetection configures the checks for old copies of the ledger and wrong clocks.
func (s *Service) rollbackDetection() leader.Detection {
	c := s.opts.Config
	return leader.Detection{
		HighWater: highwater.At(c.Store.HighWater), Foreign: s.foreignAttempts, HostTime: s.host.Time,
		Register: s.host.Register(), Announced: s.announcedAt,
		HostFull: func(ctx context.Context) error { return s.watchUserConfig(ctx, s.attemptsView.Lag().Applied) },
		Shared:   s.opts.Config.Store.Remote(), CheckSpace: s.checkDiskSpace, Skew: time.Duration(c.Limits.ClockSkew),
		Checked: s.reportTo(attention.ComparingHost), Swept: s.reportTo(attention.SweepingTokens),
	}
}

// foreignAttempts returns the credentials of attempts that the host remembers and the ledger
// doesn't know. It asks the host first: the ledger announced what the host returns before that, so
// an up-to-date view contains it.
func (s *Service) foreignAttempts(ctx context.Context) ([]string, error) {
	at, err := s.host.ForeignAttempts(ctx, func(c string) bool { _, accepted := s.provenance.Accepted[c]; return accepted })
	if err == nil && len(at) > 0 {
		at, err = leader.Unwitnessed(ctx, s.Store, at)
	}
	if err != nil || len(at) == 0 {
		return nil, err
	}
	for waited := time.Duration(0); ; waited += viewLooks {
		var foreign []string
		for _, c := range at {
			_, _, known, err := s.announcedAttempts.By(ctx, c)
			if err != nil {
				return nil, err
			}
			if !known {
				foreign = append(foreign, c)
			}
		}
		if len(foreign) == 0 {
			return nil, nil
		}
		if waited >= viewTimeout {
			// The alarm is permanent, so check the ledger itself: the view may be delayed.
			return ledger.UnknownAttempts(ctx, s.Store, func(func(string) bool) ([]string, error) { return foreign, nil })
		}
		if err := (clock.System{}).Wait(ctx, viewLooks); err != nil {
			return nil, errors.Join(err, viewReady(s.attemptsView))
		}
	}
}

// markOnHost leaves an entry on the host for an event that took an order back, so that a ledger without it launches nothing.
func (s *Service) markOnHost(ctx context.Context, stream string, revision uint64) error {
	register := s.host.Entries()
	if register == nil {
		return nil
	}
	return leader.Witness(ctx, s.Store, register, s.provenance.Accepted, stream, revision)
}

// checkDiskSpace fails if the disk only has room for compactions and the last events of operations.
func (s *Service) checkDiskSpace() error {
	if s.Store.Embedded == nil {
		return nil // the database monitors its disks
	}
	reserve := s.opts.Config.Limits.DiskReserve
	// This runs for each operation, so the exact need is only determined when space is short.
	if free, _, err := s.Store.Embedded.DiskSpace(); err == nil && config.ByteSize(free) >= pebblestore.MaxCompactionBytes+reserve {
		return nil
	}
	r, err := ledger.SpaceOf(s.Store.Embedded, reserve)
	if err != nil {
		return fmt.Errorf("can't determine its disk space: %w", err)
	}
	if !r.Enough() {
		return fmt.Errorf("its disk has %s; enlarge it, or free something else on it (the ledger is %s)",
			r, s.opts.Config.Store.Embedded.Path)
	}
	return nil
}

// announcedAt returns where the ledger has announced a credential, according to the view. Attempts
// that people accepted with an old copy of the ledger count as announced at that time.
func (s *Service) announcedAt(ctx context.Context, credential string) (leader.Announcement, bool, error) {
	if at, accepted := s.provenance.Accepted[credential]; accepted {
		return leader.Announcement{Position: at}, true, nil
	}
	n, at, found, err := s.announcedAttempts.By(ctx, credential)
	return leader.Announcement{Nonce: n, Position: at}, found, err
}
