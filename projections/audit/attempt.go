package audit

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// NonceOfAttempt returns the nonce of the op that an attempt belongs to; empty if none has it. It reads the whole source.
func NonceOfAttempt(ctx context.Context, src Reader, opID string) (op.Nonce, error) {
	for e, err := range src.Events(ctx, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
		if _, damaged := gap(err); damaged {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("read the ledger: %w", err)
		}
		if ev, err := op.Decode(e.Type, e.Data); err == nil && op.HeaderOf(ev).OpID == opID {
			return op.HeaderOf(ev).Nonce, nil
		}
	}
	return "", nil
}
