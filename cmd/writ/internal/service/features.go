package service

import (
	"context"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/journal"
)

// openFeatures returns the store for operations, policies and requests. It logs whether older versions can
// read the ledger, now and before an event that they can't read is written.
func (p enginePart) openFeatures(ctx context.Context, who journal.Identity) eventstore.Store {
	s := p.service
	var names []string
	used, err := feature.On(ctx, s.Store)
	for _, u := range used {
		names = append(names, u.Feature)
	}
	switch newer := feature.CheckKnown(used); {
	case newer != nil:
		s.opts.Log.Warn("upgrade this instance", "err", newer)
	case err != nil: // no reason to keep ops waiting
		s.opts.Log.Warn("can't check whether older versions can read this ledger", "err", err)
	case len(names) == 0:
		s.opts.Log.Info("older versions can read all of this ledger")
	default:
		s.opts.Log.Info("older versions can't read all of this ledger: see docs/upgrade.md", "features", names)
	}
	return feature.NewStore(s.Store, who, clock.System{}.Now, func(f *feature.Feature) {
		s.opts.Log.Warn("from here on older versions can't read all of this ledger: see docs/upgrade.md", "feature", f.Name, "what", f.What)
	})
}

func (l look) features(ctx context.Context) ([]attention.Entry, error) {
	used, err := feature.On(ctx, l.service.Store)
	return attention.OfNewerLedger(feature.CheckKnown(used)), err
}
