package service

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/restore"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/attempts"
)

// compareEvery leaves time to write a deleted trace again within a minute.
const compareEvery = 55 * time.Second

// rollbackChecks detect old copies of the ledger, and wrong clocks.
type rollbackChecks struct{ service *Service }

// detection configures the checks for the engine.
func (r rollbackChecks) detection() leader.Detection {
	s := r.service
	c := s.opts.Config
	return leader.Detection{
		HighWater: highwater.At(c.Store.HighWater), Foreign: r.foreignAttempts, HostTime: s.Host.Time,
		Register: s.Host.Register(), Announced: r.announcedAt, Every: compareEvery,
		HostFull: func(ctx context.Context) error {
			return s.userConfig.watch(ctx, s.views.of(&attempts.Announced{}).Lag().Applied)
		},
		Shared: s.opts.Config.Store.Remote(), CheckSpace: s.checkDiskSpace, Skew: time.Duration(c.Limits.ClockSkew),
		Checked: s.reportTo(attention.ComparingHost), Swept: s.reportTo(attention.SweepingTokens),
	}
}

// foreignAttempts returns the credentials of attempts that the host remembers and the ledger
// doesn't know. It asks the host first. The ledger announces each attempt before the host sees it, so
// an up-to-date view then contains all of this ledger's attempts that the host has returned.
func (r rollbackChecks) foreignAttempts(ctx context.Context) ([]string, error) {
	s := r.service
	var listed []string
	at, err := s.Host.ForeignAttempts(ctx, func(c string) bool {
		listed = append(listed, c)
		_, accepted := s.provenance.Accepted[c]
		return accepted
	})
	if err == nil {
		s.vetoes.listed.Store(&listed)
	}
	if err == nil && len(at) > 0 {
		at, err = restore.Unwitnessed(ctx, s.Store, at)
	}
	if err != nil || len(at) == 0 {
		return nil, err
	}
	s.revocations.addTags(restore.RevokedCallers(at)) // an old copy still answers its callers while it is halted

	dropKnown := func(view projections.ViewReader, _ eventstore.Cursor) error {
		at = slices.DeleteFunc(at, func(c string) bool {
			_, _, known, _ := attempts.New(view).By(ctx, c)
			return known
		})
		return nil
	}
	// The view only saves a search of the ledger, so its errors don't matter. The stored view also works during an outage.
	_ = s.views.of(&attempts.Announced{}).Read(ctx, dropKnown)
	if len(at) > 0 {
		_ = s.views.of(&attempts.Announced{}).ReadCurrent(ctx, dropKnown)
	}
	if len(at) == 0 {
		return nil, nil
	}

	// The alarm is permanent, so the ledger itself decides.
	return ledger.UnknownAttempts(ctx, s.Store, func(func(string) bool) ([]string, error) { return at, nil })
}

// announcedAt returns where the ledger has announced a credential, according to the view. Attempts
// that people accepted with an old copy of the ledger count as announced at that time.
func (r rollbackChecks) announcedAt(ctx context.Context, credential string) (leader.Announcement, bool, error) {
	if at, accepted := r.service.provenance.Accepted[credential]; accepted {
		return leader.Announcement{Position: at}, true, nil
	}
	n, at, found, err := r.service.views.announcedAttempts.By(ctx, credential)
	return leader.Announcement{Nonce: n, Position: at}, found, err
}

func (l look) restore(ctx context.Context) ([]attention.Entry, error) {
	if !l.askHost {
		return nil, nil
	}
	if err := l.service.Desk.SettleRestore(ctx); err != nil {
		return []attention.Entry{attention.Adopting.Failed(err)}, nil // the entry reports the error
	}
	return nil, nil
}
