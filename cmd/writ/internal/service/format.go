package service

import (
	"context"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/feature"
)

// newerFormat explains the problems of an instance that hasn't halted for a newer format yet.
func (l look) newerFormat(ctx context.Context) ([]attention.Entry, error) {
	used, err := feature.On(ctx, l.service.Store)
	return attention.OfNewerLedger(feature.CheckKnown(used)), err
}
