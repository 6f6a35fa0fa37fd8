package requesttest

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A HealthyService is a [request.Service] on its first start. It has room, working views and no other instance, and its ledger was
// never restored. It leaves no traces on the host. Embed it to change some of that.
type HealthyService struct{ Draw func() op.Claim }

// Random calls Draw.
func (s HealthyService) Random() op.Claim { return s.Draw() }

// CheckSpace passes.
func (HealthyService) CheckSpace() error { return nil }

// CheckViews passes.
func (HealthyService) CheckViews() error { return nil }

// AliveAt knows no earlier process.
func (HealthyService) AliveAt() time.Time { return time.Time{} }

// SaveAliveAt saves nothing.
func (HealthyService) SaveAliveAt(time.Time) {}

// Witness writes nothing.
func (HealthyService) Witness(context.Context, string, uint64) error { return nil }

// Unreachable finds every client at the gateway. With it, the service also suits the desk for standing orders.
func (HealthyService) Unreachable(string) op.Obstacle { return op.Obstacle{} }

// Rollbacks returns none.
func (HealthyService) Rollbacks() request.Rollbacks { return nil }
