package bin

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// PinnedUntil returns the ids of the backups whose pins have succeeded between the start of a guest's stay and a time. It reads the
// events of all ops of that period, so only call it if the host and the record of pins leave that open.
func (g Guest) PinnedUntil(ctx context.Context, from journal.Ledger, until time.Time) (volids []string, _ error) {
	first := g.Request
	if len(g.Replaced) > 0 {
		first = g.Replaced[0]
	}
	requested, found, err := positionOf(ctx, from, op.RequestPrefix+string(first), 0)
	if err != nil || !found {
		return nil, err
	}

	for e, err := range from.ReadAll(ctx, eventstore.After(requested), eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
		if err != nil {
			return nil, err
		}

		var done op.Succeeded
		if e.Type != op.TypeSucceeded || op.Unmarshal(e.Data, &done) != nil {
			continue
		}
		if done.At.After(until) {
			break
		}
		if done.Class == op.BackupPin && done.Target.Owner() == g.Order.Target.Owner() {
			volids = append(volids, done.Target.Volume)
		}
	}
	return volids, nil
}
