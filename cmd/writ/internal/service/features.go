package service

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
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
	original := p.originalFeatures(ctx)
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(original, name) })

	switch newer := feature.CheckKnown(used); {
	case newer != nil:
		s.opts.Log.Warn("upgrade this instance", "err", newer)
	case err != nil: // no reason to keep ops waiting
		s.opts.Log.Warn("can't check whether older versions can read this ledger", "err", err)
	case len(names) == 0 && len(original) > 0: // every version that has served the ledger can read it
	case len(names) == 0:
		s.opts.Log.Info("older versions can read all of this ledger")
	default:
		s.opts.Log.Info("older versions can't read all of this ledger: see docs/upgrade.md", "features", names)
	}

	return feature.NewStore(s.Store, who, clock.System{}.Now, func(f *feature.Feature) {
		if slices.Contains(original, f.Name) {
			return
		}
		s.opts.Log.Warn("from here on older versions can't read all of this ledger: see docs/upgrade.md", "feature", f.Name, "what", f.What)
	})
}

// originalFeatures returns the features of the first version that served the ledger. They need no warning, because there is no
// older version to go back to. The ledger names no versions, so the first start leaves a file beside the views. Without that file,
// every feature gets its warning.
func (p enginePart) originalFeatures(ctx context.Context) []string {
	path := filepath.Join(p.service.opts.Config.Store.Views, "original-features")
	if _, err := p.service.Store.Head(ctx, gate.PolicyStream); errors.Is(err, eventstore.ErrStreamNotFound) {
		_ = files.Replace(path, []byte(strings.Join(feature.Names(), "\n")+"\n"))
	}
	names, _ := files.Read(path, 1<<16)
	return strings.Fields(string(names))
}

func (l look) features(ctx context.Context) ([]attention.Entry, error) {
	used, err := feature.On(ctx, l.service.Store)
	return attention.OfNewerLedger(feature.CheckKnown(used)), err
}
