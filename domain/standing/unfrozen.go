package standing

import (
	"context"
	"time"
)

// UnfrozenAt returns when the newest freeze ended; zero if there was none, or while it lasts.
func (b *Book) UnfrozenAt(ctx context.Context) (time.Time, error) {
	r, err := b.Registry(ctx)
	if err != nil || r.Unfrozen == nil {
		return time.Time{}, err
	}
	return r.Unfrozen.At, nil
}

// FrozenAt returns when the present freeze began; zero if there is none.
func (b *Book) FrozenAt(ctx context.Context) (time.Time, error) {
	r, err := b.Registry(ctx)
	if err != nil || !r.IsFrozen() {
		return time.Time{}, err
	}
	return r.Frozen.At, nil
}
